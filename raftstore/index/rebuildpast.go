package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/cockroachdb/pebble/v2"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/replicate/pack"
)

// Manifest is the history of a group's points as stored in the bucket.
type Manifest struct {
	Group ident.GroupID
	// In is what WriteManifest wrote.
	In interface {
		io.Reader
		io.ByteReader
	}
	// Catalogues calls f serially with the number and catalogue of each object that the past refers
	// to. It skips objects whose catalogue is lost, and Rebuild then leaves out the points that
	// need them.
	Catalogues func(f func(no uint32, c *storepack.Catalogue) error) error
}

// keyHeads is the type of the temporary keys for catalogue entries. The key holds the object and
// the frame's offset. The value holds the frame's length and the classes and leaves of its blocks.
const keyHeads = 'y'

func headsKey(at storepack.Ref) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32([]byte{keyHeads}, at.Pack), at.At)
}

// past loads p. For all points up to p's newest, it supersedes the information from local packs. An
// earlier manifest of the same group supersedes a later one in the same way, but only if it brings
// points back and all its objects are described.
func (r *rebuild) past(p *Manifest) error {
	in := &pastReader{in: p.In}
	var points []*Point // ascending
	err := in.points(func(rec *Point) error {
		if rec.Group != p.Group {
			return fmt.Errorf("%w: the manifest of group %s has a point of group %s", ErrDamaged, p.Group, rec.Group)
		}
		points = append(points, rec)
		return r.addLeafKey(rec)
	})
	if err == nil && in.references {
		err = r.d.AllowReferences()
	}

	earlier := r.newestInBucket[p.Group] > 0
	if err != nil || !slices.ContainsFunc(points, func(q *Point) bool { return !earlier || r.records[p.Group][q.Number] == nil }) {
		return err
	}

	objects, err := r.heads(p)
	if err != nil {
		return err
	}

	described, err := r.entries(in, r.renumber(points, earlier))
	if err != nil {
		return fmt.Errorf("manifest of group %s: %w", p.Group, err)
	}
	if described || !earlier {
		r.replaceRecords(points, earlier)
	}
	if earlier {
		return nil
	}
	return r.d.Objects.PutManifest(p.Group, objects)
}

// entries reads the entries and the lost blocks of a manifest, and reports whether the catalogues
// describe all other blocks.
func (r *rebuild) entries(in *pastReader, numbers map[uint32]uint32) (described bool, err error) {
	described = true
	err = in.entries(func(volume uint32, slot, number uint64, runs []pastRun) error {
		if numbers[volume] == 0 {
			return fmt.Errorf("%w: it has entries of volume %d, which is in none of its points", ErrDamaged, volume)
		}
		ok, err := r.entry(numbers[volume], slot, number, runs)
		described = described && ok
		return err
	})
	if err != nil {
		return false, err
	}

	var nowhere storepack.Ref
	err = in.lostBlocks(func(volume uint32, slot, number uint64, blocks *Slot) error {
		if nowhere.Pack == 0 {
			nowhere = storepack.Ref{Pack: r.store.NewMissing(), Len: pack.FrameHeadBytes}
			r.out.DamagedPacks = append(r.out.DamagedPacks, nowhere.Pack)
		}

		nowhere.At++
		var heads []storepack.BlockHead
		for _, k := range blocks {
			if !k.IsZero() {
				heads = append(heads, storepack.BlockHead{Class: k.Class, Leaf: k.Leaf})
			}
		}

		return r.recordChange(numbers[volume], slot, number, origin{rank: rankLost, unreadable: true}, Loc{Ref: nowhere}, blocks.Mask(), 0, heads)
	})
	flushErr := r.flush(pebble.NoSync)
	return described, errors.Join(err, flushErr)
}

// replaceRecords makes the points of a manifest replace the group's records up to the newest of
// them. After an earlier manifest, the later points continue under other volume numbers, whose
// entries must not be older than that point, or Forget would miss them.
func (r *rebuild) replaceRecords(points []*Point, earlier bool) {
	g, newest := points[0].Group, points[len(points)-1].Number
	r.newestInBucket[g] = max(r.newestInBucket[g], newest)
	records := map[uint64]*Point{}
	for _, p := range points {
		records[p.Number] = p
	}

	for number, p := range r.records[g] {
		if number <= newest {
			continue
		}
		records[number] = p
		for _, v := range p.Volumes {
			if earlier {
				r.floors[v.Number] = max(r.floors[v.Number], newest+1)
			}
		}
	}

	r.records[g] = records
}

// heads stores the catalogues' frame descriptions under keyHeads keys, and returns the numbers of
// the objects.
func (r *rebuild) heads(p *Manifest) (*roaring64.Bitmap, error) {
	objects := roaring64.New()
	err := p.Catalogues(func(no uint32, c *storepack.Catalogue) error {
		objects.Add(uint64(no))
		r.blocks[no] = 0 // the manifest of another group may have listed the object too
		for i := range c.Frames {
			f := &c.Frames[i]
			r.blocks[no] += int64(len(f.Blocks))
			value := appendHeads(binary.LittleEndian.AppendUint32(nil, f.Len), f.Blocks)
			if err := r.put(headsKey(storepack.Ref{Pack: no, At: f.At}), value); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return objects, r.flush(pebble.NoSync)
}

// renumber maps the volume numbers of a past, which are those of the node that wrote it, to local
// numbers. A volume of the newest manifest that continues in local packs gets the number that it
// has there. The others get unused numbers.
func (r *rebuild) renumber(points []*Point, earlier bool) map[uint32]uint32 {
	var next *Point
	last := points[len(points)-1]
	for number, p := range r.records[last.Group] {
		if !earlier && number > last.Number && (next == nil || number < next.Number) {
			next = p
		}
	}

	numbers := map[uint32]uint32{}
	for _, v := range last.Volumes {
		if next != nil && next.Find(v.ID) != nil {
			numbers[v.Number] = next.Find(v.ID).Number
		}
	}

	for _, p := range points {
		for i := range p.Volumes {
			v := &p.Volumes[i]
			if numbers[v.Number] == 0 {
				r.highest++
				numbers[v.Number] = r.highest
			}
			v.Number = numbers[v.Number]
		}
	}

	return numbers
}

// entry records the state of a slot at a point. Blocks that no catalogue describes become zero, so
// that the point fails its state hash check.
func (r *rebuild) entry(volume uint32, slot, number uint64, runs []pastRun) (described bool, err error) {
	zero, described := ^uint16(0), true
	for _, run := range runs {
		at, heads, err := r.headsOf(run)
		if err != nil {
			return false, err
		}

		if heads == nil {
			described = false
			continue
		}

		if err := r.recordChange(volume, slot, number, origin{}, at, run.blocks, 0, heads); err != nil {
			return false, err
		}

		zero &^= run.blocks
	}

	if zero == 0 {
		return described, nil
	}
	return described, r.recordChange(volume, slot, number, origin{}, Loc{Ref: storepack.Ref{Pack: math.MaxUint32}}, 0, zero, nil)
}

// headsOf returns the location and block heads of a run from its object's catalogue. The heads are
// nil if the catalogue does not describe the run.
func (r *rebuild) headsOf(run pastRun) (Loc, []storepack.BlockHead, error) {
	v, err := r.d.get(headsKey(run.at.Ref))
	if errors.Is(err, pebble.ErrNotFound) {
		return run.at, nil, nil
	}
	if err != nil {
		return run.at, nil, fmt.Errorf("snapshot index: %w", err)
	}

	var heads []storepack.BlockHead
	b := v[4:]
	for i, m := int(run.at.Block), run.blocks; m != 0; i, m = i+1, m&(m-1) {
		if len(b) < 9*(i+1) {
			return run.at, nil, nil
		}
		heads = append(heads, storepack.BlockHead{Class: classify.Class(b[9*i]), Leaf: leaf.Leaf(binary.LittleEndian.Uint64(b[9*i+1:]))})
	}

	at := run.at
	at.Len = binary.LittleEndian.Uint32(v)
	return at, heads, nil
}
