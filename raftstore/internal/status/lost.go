package status

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/internal/convert"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

const (
	lostPoll  = time.Second
	lostPause = 20 // after a search, WatchLost pauses this many times as long, to spare a failing disk
)

// lostRanges are the lost ranges of a group, as peer.GroupReport encodes them, with the point and
// the scrub result that they are from.
type lostRanges struct {
	point   ident.Point
	damages []*rpc.Damage
	encoded [][]byte
}

// WatchLost keeps the lost ranges of each group's newest point up to date until ctx ends. Reports
// cannot search for them, because that reads damaged packs, which can take long.
func (rp *Reporter) WatchLost(ctx context.Context) {
	for pause := lostPoll; backoff.Sleep(ctx, pause) == nil; {
		began, damages := time.Now(), rp.opt.Damages()
		next, damaged := map[ident.GroupID]lostRanges{}, damagedEnds(damages)
		for _, g := range rp.store.LocalGroups() {
			if len(damaged[g]) == 0 && len(rp.store.Copies.MissingPoints(g).Poisoned) == 0 {
				continue
			}
			next[g] = rp.lostOf(g)
			if p := rp.store.Copies.Verified(g); p != next[g].point || !slices.Equal(damages, next[g].damages) {
				if encoded, err := rp.searchLost(p, damages); err == nil { // otherwise the previous result stays until the next attempt
					next[g] = lostRanges{p, damages, encoded}
				}
			}
		}

		rp.lost.Store(&next)
		pause = min(max(lostPoll, lostPause*time.Since(began)), time.Minute)
	}
}

func (rp *Reporter) lostOf(g ident.GroupID) lostRanges {
	if all := rp.lost.Load(); all != nil {
		return (*all)[g]
	}
	return lostRanges{}
}

func (rp *Reporter) searchLost(p ident.Point, damages []*rpc.Damage) (encoded [][]byte, err error) {
	rd, err := rp.store.Copies.Point(p)
	if err != nil {
		return nil, err
	}

	for _, v := range rd.Volumes() {
		lost, err := rd.Lost(v.Volume, convert.DamagedRanges(damages, v.Volume), rpc.StatusLostMax-len(encoded))
		if err != nil {
			return nil, err
		}

		for _, r := range lost {
			b, _ := proto.Marshal(&rpc.LostRange{
				Volume: v.Volume.UUID[:],
				Offset: r.Off,
				Length: r.Len,
			}) // its types cannot fail
			encoded = append(encoded, b)
		}
	}

	return encoded, nil
}
