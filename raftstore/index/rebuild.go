package index

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/cockroachdb/pebble/v2"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// SkippedPoint is a point whose record was found but which could not be rebuilt.
type SkippedPoint struct {
	Point  ident.Point
	Number uint64
	Err    error
}

// Rebuilt is the result of Rebuild.
type Rebuilt struct {
	Packs   int            // store packs that were read
	Bytes   int64          // their size
	Points  int            // points rebuilt, each matching the state hashes in its commit
	Left    []SkippedPoint // mostly deleted points, some of whose packs still exist
	Damaged []error        // frames that failed verification
	Kept    bool           // the original packs were set aside because points were left out

	DamagedPacks []uint32 // the local packs that are damaged or missing
	UnknownLoss  bool     // one of them has no summary, so Left may have points that were not deleted
}

// Rebuild creates a new index in dir, which must not exist, from the store packs and from pasts, in
// which each group's newest manifest comes first. states returns the state hashes that a point's
// commit specifies for its volumes. A point whose leaves do not match them is left out. A block
// whose content is lost keeps its leaf and its location, so that reads of it fail. report is called
// with the pack bytes read so far and their total. The index is durable on return.
func Rebuild(ctx context.Context, dir string, store *storepack.Store, pasts []Manifest, opt Options,
	states func(*Point) (map[ident.VolumeID]leaf.State, error), report func(done, of int64)) (Rebuilt, error) {
	d, err := Open(dir, opt)
	if err != nil {
		return Rebuilt{}, err
	}

	r := &rebuild{
		ctx:            ctx,
		d:              d,
		store:          store,
		floors:         map[uint32]uint64{},
		states:         states,
		records:        map[ident.GroupID]map[uint64]*Point{},
		blocks:         map[uint32]int64{},
		newestInBucket: map[ident.GroupID]uint64{},
		leafKeys:       map[leaf.Key]bool{},
		batch:          d.db.NewBatch(),
	}

	err = r.read(report)
	for i := range pasts {
		if err == nil {
			err = r.past(&pasts[i])
		}
	}

	if err == nil {
		err = r.verifyPoints()
	}
	if err == nil {
		err = r.write()
	}

	err = errors.Join(err, r.batch.Close(), d.Close())
	return r.out, err
}

// rebuild is the state of a running Rebuild. It sorts the contents of frames by writing them to the
// database under temporary keyFrame keys, which it removes at the end.
type rebuild struct {
	ctx    context.Context
	d      *DB
	store  *storepack.Store
	states func(*Point) (map[ident.VolumeID]leaf.State, error)
	out    Rebuilt
	batch  writeBatch

	records        map[ident.GroupID]map[uint64]*Point // by number; includes forgotten points
	good           map[ident.GroupID]map[uint64]bool   // numbers of the points that are intact
	blocks         map[uint32]int64                    // nonzero blocks per pack
	loose          uint32                              // the last pack that was marked as loose
	highest        uint32                              // highest volume number
	newestInBucket map[ident.GroupID]uint64            // newest point in each group's past; local packs are ignored up to that point
	floors         map[uint32]uint64                   // by volume number, the lowest number that its entries may get; see replaceRecords
	wanted         map[ident.GroupID]map[uint64]map[ident.VolumeID]leaf.State
	leafKeys       map[leaf.Key]bool // those that the index has
}

// keyFrame is the type of the temporary keys for frames. The key holds the volume, slot, point
// number, rank, pack, frame offset, the index of the first block in the frame, and the mask of the
// blocks. The value holds the frame's length, the masks, the index of the first block with
// flagUnreadable, the leaf of a delta's base, and the classes and leaves.
const keyFrame = 'x'

const (
	frameKeyBytes   = slotKeyBytes + 12
	frameValueFixed = 17
	flagUnreadable  = 0x80
)

// recordChange stores a change to a slot, from a frame or a past, under a keyFrame key. heads holds
// the blocks' classes and leaves.
func (r *rebuild) recordChange(volume uint32, slot, number uint64, from origin, at Loc, data, zero uint16, heads []storepack.BlockHead) error {
	key := appendSlotKey(nil, volume, slot, ^number)
	key[0] = keyFrame
	key = binary.BigEndian.AppendUint32(append(key, byte(from.rank)), at.Pack)
	key = binary.BigEndian.AppendUint32(key, at.At)
	key = binary.BigEndian.AppendUint16(append(key, at.Block), data)
	value := binary.LittleEndian.AppendUint32(nil, at.Len)
	value = binary.LittleEndian.AppendUint16(value, data)
	value = binary.LittleEndian.AppendUint16(value, zero)

	if from.unreadable {
		at.Block |= flagUnreadable
	}

	value = binary.LittleEndian.AppendUint64(append(value, at.Block), uint64(from.baseLeaf))
	return r.put(key, appendHeads(value, heads))
}

func appendHeads(b []byte, heads []storepack.BlockHead) []byte {
	for _, h := range heads {
		b = binary.LittleEndian.AppendUint64(append(b, byte(h.Class)), uint64(h.Leaf))
	}
	return b
}

// put adds to the batch, which is committed when it is large.
func (r *rebuild) put(key, value []byte) error {
	if err := r.batch.Set(key, value, nil); err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}
	if r.batch.Len() < 4<<20 {
		return nil
	}
	return r.flush(pebble.NoSync)
}

func (r *rebuild) flush(o *pebble.WriteOptions) error {
	err := errors.Join(r.batch.Commit(o), r.batch.Close())
	r.batch = r.d.db.NewBatch()
	if err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}
	return errors.Join(r.d.checkNotLost(), r.ctx.Err())
}

// verifyPoints determines which points are intact: those whose volumes match the state hashes in
// their commits.
func (r *rebuild) verifyPoints() error {
	r.good, r.wanted = map[ident.GroupID]map[uint64]bool{}, map[ident.GroupID]map[uint64]map[ident.VolumeID]leaf.State{}

	for g, points := range r.records {
		r.good[g], r.wanted[g] = map[uint64]bool{}, map[uint64]map[ident.VolumeID]leaf.State{}

		for number, p := range points {
			want, err := r.states(p)
			if err != nil {
				r.skipPoint(p, err)
				continue
			}
			r.good[g][number], r.wanted[g][number] = true, want
		}

		for _, v := range volumesOf(points) {
			if err := r.verifyVolume(g, v); err != nil {
				return err
			}
		}

		r.out.Points += len(r.good[g])
	}

	return nil
}

func (r *rebuild) skipPoint(p *Point, err error) {
	delete(r.good[p.Group], p.Number)
	r.out.Left = append(r.out.Left, SkippedPoint{Point: p.Point, Number: p.Number, Err: err})
}

// history is one volume of a group with its points. The volume's number may differ between the
// points.
type history struct {
	id     ident.VolumeID
	points []*Point // the points that contain the volume, ascending
}

func volumesOf(points map[uint64]*Point) []*history {
	by := map[ident.VolumeID]*history{}
	for _, number := range slices.Sorted(maps.Keys(points)) {
		for _, v := range points[number].Volumes {
			if by[v.ID] == nil {
				by[v.ID] = &history{id: v.ID}
			}
			by[v.ID].points = append(by[v.ID].points, points[number])
		}
	}
	return slices.Collect(maps.Values(by))
}

// verifyVolume computes the volume's state hash at all its points.
func (r *rebuild) verifyVolume(g ident.GroupID, v *history) error {
	change := make([]leaf.State, len(v.points)) // difference from the previous point
	err := r.slots(g, v, func(slot uint64, s *slotHistory) error {
		var before Slot
		for i, p := range v.points {
			now := s.at(p.Find(v.id).Number, p.Number)
			if *now == before {
				continue
			}
			for k := range now {
				change[i] = change[i].Replace(v.id, slot*SlotBlocks+uint64(k), before[k].Leaf, now[k].Leaf)
			}
			before = *now
		}

		return nil
	})

	var state leaf.State
	for i, p := range v.points {
		state = state.Plus(change[i])
		want := r.wanted[g][p.Number][v.id]
		if r.good[g][p.Number] && state != want {
			r.skipPoint(p, fmt.Errorf("volume %s has the state %v, but its commit says %v", v.id, state, want))
		}
	}

	return err
}

// write writes the index for the intact points.
func (r *rebuild) write() error {
	usage := map[uint32]Usage{}
	for no, n := range r.blocks {
		usage[no] = Usage{Total: n}
	}

	for g, points := range r.records {
		for _, p := range points {
			if err := r.d.Volumes.nameVolumes(r.batch, p); err != nil {
				return err
			}
		}
		if err := r.keepBranches(g); err != nil {
			return fmt.Errorf("snapshot index: %w", err)
		}

		for _, v := range volumesOf(points) { // the history that was verified includes the branches of points that are left out
			if err := r.writeVolume(g, v, usage); err != nil {
				return err
			}
		}

		for number, p := range points {
			if !r.good[g][number] {
				continue
			}
			if err := r.put(pointKey(g, number), EncodePoint(p)); err != nil {
				return err
			}
			if err := r.put(identityKey(p.Point), binary.BigEndian.AppendUint64(nil, number)); err != nil {
				return err
			}
		}
	}

	for no, u := range usage {
		u.Total = max(u.Total, u.Live)
		if err := r.batch.Merge(packKey(no), encodeUsage(u), nil); err != nil {
			return fmt.Errorf("snapshot index: %w", err)
		}
	}

	for _, kind := range []byte{keyFrame, keyHeads} {
		if err := r.batch.DeleteRange([]byte{kind}, []byte{kind + 1}, nil); err != nil {
			return fmt.Errorf("snapshot index: %w", err)
		}
	}

	if err := r.flush(pebble.Sync); err != nil {
		return err
	}
	if r.highest > 0 {
		r.highest += volumeLease // a pack that is missing now may have further numbers
	}
	return r.d.Volumes.putFormat(r.highest)
}

// writeVolume writes the volume's entries that are visible at some point, and its lists of changed
// slots.
func (r *rebuild) writeVolume(g ident.GroupID, v *history, usage map[uint32]Usage) error {
	lists := map[uint32]map[uint64]*roaring64.Bitmap{} // by volume number, then by point number
	intact := history{id: v.id, points: slices.DeleteFunc(slices.Clone(v.points), func(p *Point) bool { return !r.good[g][p.Number] })}
	err := r.slots(g, v, func(slot uint64, s *slotHistory) error {
		for number, entries := range s.entries {
			var before Slot
			for i := range entries {
				e := &entries[i]
				end := ^uint64(0)
				if i+1 < len(entries) {
					end = entries[i+1].Number
				}
				if !intact.sees(number, e.Number, end) {
					continue
				}

				written := max(e.Number, r.floors[number])
				if err := r.put(appendSlotKey(nil, number, slot, written), appendSlot(nil, &e.Slot)); err != nil {
					return err
				}

				countLive(usage, &before, &e.Slot)
				before = e.Slot
				markChanged(lists, number, written, slot)
			}
		}

		return nil
	})
	if err != nil {
		return err
	}

	for number, points := range lists {
		for point, set := range points {
			if _, err := putChanged(r.batch, number, point, 0, set.ToArray()); err != nil {
				return err
			}
		}
	}

	return nil
}

// countLive counts the locations of an entry that the entry before it does not have.
func countLive(usage map[uint32]Usage, before, s *Slot) {
	for i := range s {
		for form, at := range s[i].Locs() {
			if at != (Loc{}) && at != before[i].Locs()[form] {
				u := usage[at.Pack]
				u.Live++
				usage[at.Pack] = u
			}
		}
	}
}

func markChanged(lists map[uint32]map[uint64]*roaring64.Bitmap, volume uint32, point, slot uint64) {
	if lists[volume] == nil {
		lists[volume] = map[uint64]*roaring64.Bitmap{}
	}
	if lists[volume][point] == nil {
		lists[volume][point] = roaring64.New()
	}
	lists[volume][point].Add(slot)
}

// sees reports whether any point with a number in [from, end) has the volume under the given volume
// number.
func (v *history) sees(number uint32, from, end uint64) bool {
	i, _ := slices.BinarySearchFunc(v.points, from, func(p *Point, n uint64) int {
		if p.Number < n {
			return -1
		}
		return 1
	})

	for ; i < len(v.points) && v.points[i].Number < end; i++ {
		if v.points[i].Find(v.id).Number == number {
			return true
		}
	}

	return false
}
