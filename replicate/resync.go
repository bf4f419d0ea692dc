package replicate

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// Each point is a delta against the previous one, so a point that no node can ingest blocks all
// later ones. The provider then reports the group as stuck, and names the newest point that it has
// verified. The Shipper compares the volumes with that point, and sends the next epoch as a resync
// commit: every block that differs, or that the provider cannot read, in full. The points in
// between are lost, but their writes are in the resync commit.

// Resyncer is implemented by a Provider that reports stuck groups. It is safe for concurrent use.
type Resyncer interface {
	Content
	// Stuck returns the report in the latest reply to OpenSession, Commit or CheckSession, or nil.
	// It does not block.
	Stuck(group ident.GroupID) *rpc.Stuck
}

var _ Resyncer = (*Remote)(nil)

// Stuck implements Resyncer.
func (r *Remote) Stuck(group ident.GroupID) *rpc.Stuck {
	if s, ok := r.stuck.Load(group); ok {
		return s.(*rpc.Stuck)
	}
	return nil
}

// Resync describes a resync commit.
type Resync struct {
	Base   ident.Point // the newest point that the provider could read before; zero: none
	Point  ident.Point // the new point
	Bytes  int64       // size of its packs
	Reason string      // why the provider was stuck
}

// resyncPause spaces out resync commits that follow each other, because each one reads all volumes
// on both sides.
var resyncPause = backoff.Policy{First: time.Second, Max: time.Hour}

// resyncPolicy decides when the next epoch becomes a resync commit. It is owned by Shipper.Run.
type resyncPolicy struct {
	provider Resyncer // nil: never
	group    ident.GroupID
	number   uint64        // of the session's last resync commit; a report that does not know it is outdated
	last     time.Time     // when the last resync commit was committed
	pause    time.Duration // from then until the next one may start
	pending  Resync        // the resync commit in flight, without Point and Bytes
	oldLost  bool          // the next epoch is packaged by packWhole

	// These fields are safe for concurrent use.
	comparisons comparisons
	latest      atomic.Pointer[Resync] // nil before the first resync commit
}

// stuck returns the provider's report if the group is stuck, and otherwise nil.
func (p *resyncPolicy) stuck() *rpc.Stuck {
	if p.provider == nil {
		return nil
	}
	if s := p.provider.Stuck(p.group); s.GetKnown() >= p.number {
		return s
	}
	return nil
}

// due is like stuck, but returns nil during the pause after a resync commit.
func (p *resyncPolicy) due() *rpc.Stuck {
	if time.Since(p.last) < p.pause {
		return nil
	}
	return p.stuck()
}

// packResync starts packaging the current epoch as a resync commit that follows previous.
func (s *Shipper) packResync(ctx context.Context, term uint64, stuck *rpc.Stuck, previous ident.Point) error {
	base, err := rpc.ToPoint(stuck.GetBase())
	if err != nil {
		return fmt.Errorf("base of a resync: %w", err)
	}

	s.opt.Logger.Warn("no provider node can ingest the next point; comparing all volumes to resend the affected blocks",
		"group", s.opt.GroupName, "base", base, "reason", stuck.GetReason())
	volumes := s.currentVolumes()
	sizes, err := baseSizes(stuck, volumes)
	if err != nil {
		return err
	}

	states := make(map[ident.VolumeID]leaf.State, len(volumes))
	for i := range volumes {
		v := &volumes[i]
		v.Compare = false // the comparison with base replaces that with the previous point, which cannot be read
		there := s.resync.provider.Source(base, chain.VolumeState{Volume: v.ID, Size: sizes[v.ID], Scheme: v.Scheme}, nil).WithTimeout(resyncCallTimeout)
		err := inBackground(func() (err error) {
			v.Extents, states[v.ID], err = s.differences(ctx, v, there, blocksync.Readable)
			return err
		})
		if err != nil {
			return fmt.Errorf("volume %s: comparing with %s for a resync: %w", v.Name, base, err)
		}
	}

	s.resync.pending, s.resync.oldLost = Resync{Base: base, Reason: stuck.GetReason()}, false
	p := s.separatePackager(s.share)
	p.resync = true
	s.pack(ctx, s.current, p, term, volumes, previous, states)
	return nil
}

// baseSizes returns the sizes of the volumes at the base of a resync. If a volume has shrunk since,
// the nodes start from an empty group, and the result is nil.
func baseSizes(stuck *rpc.Stuck, now []intercept.EpochVolume) (map[ident.VolumeID]int64, error) {
	was, err := toVolumes(stuck.GetVolumes())
	if err != nil {
		return nil, fmt.Errorf("base of a resync: %w", err)
	}

	sizes := make(map[ident.VolumeID]int64, len(was))
	for _, v := range was {
		sizes[v.Volume] = v.Size
	}

	if slices.ContainsFunc(now, func(v intercept.EpochVolume) bool { return v.Size < sizes[v.ID] }) {
		return nil, nil
	}
	return sizes, nil
}

// resynced records and reports that the resync commit c became the point with the given number,
// which is 0 if unknown.
func (s *Shipper) resynced(c *chain.Commit, number uint64) {
	p := &s.resync
	if p.oldLost { // no point was skipped
		p.oldLost = false
		return
	}

	if time.Since(p.last) > 2*resyncPause.Max {
		p.pause = 0
	}

	p.number, p.last, p.pause = number, time.Now(), resyncPause.Next(p.pause)
	r := p.pending
	r.Point, r.Bytes = c.Point(), c.PackBytes()
	p.latest.Store(&r)
	s.opt.Logger.Warn("the affected blocks were resent", "group", s.opt.GroupName, "base", r.Base, "point", r.Point, "bytes", r.Bytes)

	if s.opt.OnResync != nil {
		s.opt.OnResync(r)
	}
}

// Readable returns the committed point p, or the point of the latest resync commit if p is one of
// those that it has made up for. It is safe for concurrent use.
func (s *Shipper) Readable(p ident.Point) ident.Point {
	r := s.resync.latest.Load()
	if r != nil && p.Timeline == r.Point.Timeline && p.End < r.Point.End && (p.Timeline != r.Base.Timeline || p.End > r.Base.End) {
		return r.Point
	}
	return p
}

// resyncCallTimeout limits a call about a point that may be deleted or never be ingested, because a
// call for a missing point is retried.
const resyncCallTimeout = 2 * time.Minute
