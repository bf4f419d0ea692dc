package store

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// checkUnknown refuses an index that has lost its record of some store packs, because unknown packs
// are about to be deleted. A crash also leaves unknown packs, but those hold only copies of old
// blocks and, for each group, the one point that was being ingested. Anything more means that the
// database has opened with a part missing, which happens when the end of its log or of its file
// list fails the checksum.
func (s *Store) checkUnknown(usage map[uint32]index.Usage) error {
	c := census{s: s, wrote: map[written]bool{}, whole: map[ident.GroupID]uint64{}}
	for _, no := range slices.Sorted(maps.Keys(s.PackStore.Packs())) {
		if _, known := usage[no]; known {
			continue
		}
		err := s.PackStore.Survey(no, c.frame, func(storepack.Ref, error) {}) // a crash can truncate the last frame
		if err != nil && !errors.Is(err, keys.ErrKey) {
			return err
		}
	}
	return nil
}

// census finds the points that are in a series of packs, which it must be given in order.
type census struct {
	s     *Store
	wrote map[written]bool         // the volumes and points for which content was seen
	whole map[ident.GroupID]uint64 // a completely stored point that is newer than the index, by group
}

// written identifies a volume at a point, by their numbers.
type written struct {
	volume uint32
	point  uint64
}

func (c *census) frame(ref storepack.Ref, typ uint8, payload []byte) error {
	if typ == storepack.TypePoint {
		p, err := index.DecodePoint(payload)
		if err != nil {
			return err
		}
		return c.point(ref, p)
	}

	h, err := storepack.ParseHead(payload)
	if err == nil && len(h.Blocks) > 0 {
		c.wrote[written{h.Volume, h.Point}] = true
	}
	return err
}

// point handles the record of a point, which follows the point's content in the packs.
func (c *census) point(ref storepack.Ref, p *index.Point) error {
	if !slices.ContainsFunc(p.Volumes, func(v index.Volume) bool { return c.wrote[written{v.Number, p.Number}] }) {
		return nil
	}

	newest, err := c.s.Index.Points.Newest(p.Group)
	if err != nil && !errors.Is(err, index.ErrNoPoint) {
		return err
	}

	other, more := c.whole[p.Group]
	c.whole[p.Group] = p.Number
	if (err != nil || p.Number > newest.Number) && (!more || other == p.Number) {
		return nil
	}
	return c.s.indexDamage(fmt.Errorf("it lacks store pack %d, which has content of point %v", ref.Pack, p.Point))
}

// indexUsed names an empty file next to the index, which records that points have been ingested. If
// the file exists and the index is new, the index was lost.
const indexUsed = "index.used"

// MarkIndexUsed creates the indexUsed file. Only the first call has an effect.
func (s *Store) MarkIndexUsed() {
	s.used.Do(func() {
		if _, err := s.Opt.FS.Stat(s.Path(indexUsed)); err == nil {
			return
		}
		f, err := s.Opt.FS.Create(s.Path(indexUsed), durable.Category)
		if err == nil {
			err = errors.Join(f.Sync(), f.Close())
		}
		if err == nil {
			err = durable.SyncDir(s.Opt.FS, s.Opt.Dir)
		}
		if err != nil {
			s.Opt.Logger.Warn("replica: cannot create the file that marks the snapshot index as used", "err", err)
		}
	})
}

// CheckIndex returns an error if the index was lost. A node that continued with an empty index
// would delete its store packs.
func (s *Store) CheckIndex() error {
	if _, err := s.Opt.FS.Stat(s.Path("index", damageMark)); err == nil {
		s.indexErr.Store(new(s.indexDamage(errors.New("a read failed before the last restart"))))
	}
	if !s.Index.Volumes.IsUnused() {
		s.MarkIndexUsed()
		return nil
	}
	if _, err := s.Opt.FS.Stat(s.Path(indexUsed)); err != nil {
		return ignoreAbsent(err)
	}
	return s.indexDamage(errors.New("it is missing"))
}

// keyCheckPacks is the number of newest store packs that MissingKey examines.
const keyCheckPacks = 16

// MissingKey returns a keys.ErrKey if one of the newest store packs is encrypted with a key that
// the ring does not have.
func (s *Store) MissingKey() error {
	newest := slices.Sorted(maps.Keys(s.PackStore.Packs()))
	for _, no := range newest[max(0, len(newest)-keyCheckPacks):] {
		err := s.PackStore.Scan(no, func(storepack.Ref, uint8, []byte) error { return nil })
		if errors.Is(err, keys.ErrKey) {
			return err
		}
	}
	return nil
}
