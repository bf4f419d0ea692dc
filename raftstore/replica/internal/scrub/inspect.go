package scrub

import (
	"context"
	"errors"
	"math"

	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// Inspection selects what Inspect examines, in addition to the missing packs and those with known
// damage.
type Inspection struct {
	AllPacks    bool
	Packs       []uint32
	LostObjects map[uint32]error     // all other objects are assumed to be intact
	Progress    func(done, of int64) // bytes of packs; called only with AllPacks
}

// Inspect is like Scrubber.Scrub for the store of a stopped node. It repairs no block.
func Inspect(ctx context.Context, s *store.Store, q Inspection) (Report, error) {
	if err := s.DamagedPacks.Load(s); err != nil {
		return Report{}, err
	}

	for _, no := range q.Packs {
		s.DamagedPacks.Add(no)
	}

	k := New(s, nil, nil).newPass(ctx, Options{})
	k.listsOnly, k.unusable = true, q.LostObjects

	for no := range s.Index.Packs.All() {
		if storepack.IsShared(no) {
			k.bad[no] = q.LostObjects[no] != nil
		}
	}

	opt := Options{After: math.MaxUint32}
	if _, total := s.PackStore.Usage(); q.AllPacks {
		opt = Options{Progress: func(uint32) { q.Progress(k.report.Bytes, total) }}
	}

	err := k.readPacks(opt)
	if err == nil && len(k.report.Locked) > 0 {
		err = k.report.Locked[0]
	}
	if err == nil {
		readErr := k.readIndex()
		resolveErr := k.resolve(false)
		err = errors.Join(readErr, resolveErr)
	}
	return k.report, err
}
