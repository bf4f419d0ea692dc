package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// stores are the snapshot index and the store packs of a node, and read blocks by way of both. The Set owns them; every other part
// stands on them, and they know none of those. Index and store have locks of their own.
type stores struct {
	opt   Options
	ctx   context.Context // ends with Set.Close
	index *index.DB
	store *storepack.Store

	written   atomic.Int64 // bytes of frames of new points, since Open
	rewritten atomic.Int64 // bytes of frames that were written again, since Open
	haste     haste
	used      sync.Once // noteIndexUsed
}

func (s *stores) path(elem ...string) string {
	return s.opt.FS.PathJoin(append([]string{s.opt.Dir}, elem...)...)
}

// open opens both; remote reads objects of the bucket, nil if there is none.
func (s *stores) open(remote storepack.Remote) error {
	if err := durable.MkdirAll(s.opt.FS, s.path("disks")); err != nil {
		return err
	}
	if err := errors.Join(s.removeBooks(), replaceIndex(s.opt.FS, s.opt.Dir)); err != nil {
		return err
	}
	var err error
	s.store, err = storepack.Open(s.path("store"), storepack.Options{
		FS: s.opt.FS, CacheBytes: s.opt.frameCacheBytes, Keys: s.opt.Keys, ReserveBytes: s.opt.ReserveBytes, Logger: s.opt.Logger,
		Remote: remote})
	if err != nil {
		return err
	}
	s.index, err = index.Open(s.path("index"), index.Options{
		FS: s.opt.FS, CacheBytes: s.opt.indexCacheBytes, MemTableBytes: s.opt.memTableBytes,
		SpareBytes: spareOf(s.opt.ReserveBytes), Logger: s.opt.Logger})
	if err != nil {
		if !errors.Is(err, storepack.ErrFull) {
			err = fmt.Errorf("%w; weir provider index rebuild makes a damaged one anew", err)
		}
		return errors.Join(err, s.store.Close())
	}
	return nil
}

// spareOf is what the index keeps back of a disk of which new points leave so much free.
func spareOf(reserveBytes int64) int64 { return min(reserveBytes/8, 16<<20) }

func (s *stores) close() error { return errors.Join(s.index.Close(), s.store.Close()) }

// checkStore refuses an index that was lost while the store packs, from which it can be made again, are there.
func (s *stores) checkStore(groups int, usage map[uint32]index.Usage) error {
	count, bytes := s.store.Usage()
	if groups > 0 || len(usage) > 0 || count <= lostIndexPacks {
		return nil
	}
	return fmt.Errorf("%w: it is empty beside %d store packs of %d bytes; weir provider index rebuild makes it anew", index.ErrDamaged, count, bytes)
}

// lostIndexPacks is how many packs may lie beside an empty index: what the first, unfinished points of a new node leave.
const lostIndexPacks = 16

// compare refuses an index, of so many groups, that does not fit the store packs, and has those deleted that nothing refers to.
func (s *stores) compare(groups int) error {
	usage := s.index.Packs.All()
	for no := range usage {
		if !storepack.IsShared(no) {
			s.store.Skip(no)
		}
	}
	if err := errors.Join(s.checkStore(groups, usage), s.checkUnknown(usage)); err != nil {
		return err
	}
	for no := range s.store.Packs() {
		if usage[no].Live == 0 && !s.index.Packs.OnlyNotes(no) { // those are as many as the points are: see deleter.run
			s.index.Packs.PutDead(no)
		}
	}
	return nil
}
