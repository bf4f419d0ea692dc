package index

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/weirstor/weir/intercept/ident"
)

// Size is the storage that a group's points use: the nonzero blocks that entries refer to, and an
// estimate of their size in store packs. A new block adds its share of its frame. A forgotten block
// subtracts the group's mean block size, because its own compressed size is unknown.
type Size struct {
	Blocks, Bytes int64
}

// add adds blocks, of which fresh were newly written and take bytes. The rest are reused from older
// points, and count with the mean size.
func (h *Size) add(blocks, fresh, bytes int64) {
	h.Bytes = max(0, h.Bytes+bytes+h.meanBytes(blocks-fresh))
	h.Blocks += blocks
}

func (h *Size) remove(blocks int64) {
	h.Bytes -= h.meanBytes(blocks)
	h.Blocks -= blocks
	if h.Blocks <= 0 {
		*h = Size{}
	}
}

// meanBytes returns the size of the given number of average blocks.
func (h *Size) meanBytes(blocks int64) int64 {
	if h.Blocks <= 0 {
		return 0
	}
	return int64(float64(h.Bytes) * float64(blocks) / float64(h.Blocks))
}

// sizeDelta accumulates the changes to a group's Size for one batch.
type sizeDelta struct{ born, fresh, bytes, dead int64 }

// apply adds the changes of a committed batch.
func (d *sizeDelta) apply(h *Size) {
	h.add(d.born, d.fresh, d.bytes)
	h.remove(d.dead)
}

// sizeChanges has the changes for each form. Whole blocks and deltas have separate mean sizes,
// which differ widely.
type sizeChanges [forms]sizeDelta

func (c *sizeChanges) apply(sizes *[forms]Size) {
	for form := range c {
		c[form].apply(&sizes[form])
	}
}

// Sizes tracks the Size of each group once a Count has measured it. Code that commits entries
// reports the resulting changes to it. It is kept only in memory and has no dependencies.
type Sizes struct {
	mu     sync.Mutex
	groups map[ident.GroupID]*counted
}

// begin starts buffering a group's changes until its Count ends.
func (s *Sizes) begin(g ident.GroupID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.groups[g] = &counted{}
}

// end stores the result of a Count. If ok is false, the group's size stays unknown.
func (s *Sizes) end(g ident.GroupID, found [forms]Size, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !ok {
		delete(s.groups, g)
		return
	}
	for _, delta := range s.groups[g].since {
		delta.apply(&found)
	}
	s.groups[g] = &counted{sizes: found, done: true}
}

// counted is the state of a group whose Count is running or has finished.
type counted struct {
	sizes [forms]Size
	done  bool
	since []sizeChanges // changes committed while the Count is running
}

// Of returns a group's Size. ok is false if the group has not been counted since Open.
func (s *Sizes) Of(g ident.GroupID) (size Size, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.groups[g]
	if c == nil || !c.done {
		return Size{}, false
	}
	for _, part := range c.sizes {
		size.Blocks += part.Blocks
		size.Bytes += part.Bytes
	}
	return size, true
}

// apply adds committed changes to a group's Size, if that is known or being counted.
func (s *Sizes) apply(g ident.GroupID, delta sizeChanges) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch c := s.groups[g]; {
	case c == nil || delta == (sizeChanges{}):
	case c.done:
		delta.apply(&c.sizes)
	default:
		c.since = append(c.since, delta)
	}
}

// Count measures a group's Size. It is not safe for concurrent use.
type Count struct {
	sizes   *Sizes
	group   ident.GroupID
	volumes map[uint32]bool
	r       *Reader
}

// BeginCount starts a Count. The group's entries must not be written during this call, but may be
// written during Run.
func (d *DB) BeginCount(g ident.GroupID) (*Count, error) {
	c := &Count{sizes: d.Sizes, group: g, volumes: map[uint32]bool{}}
	if err := d.Volumes.OfGroup(g, func(v Volume) { c.volumes[v.Number] = true }); err != nil {
		return nil, err
	}

	v, err := d.get(intakeKey(g)) // count the entries of a failed PointWriter too; the next PointWriter removes them
	if err == nil {
		var left []uint32
		_, left, err = decodeIntake(v)
		for _, volume := range left {
			c.volumes[volume] = true
		}
	}

	if err != nil && !errors.Is(err, pebble.ErrNotFound) {
		return nil, fmt.Errorf("snapshot index: %w", err)
	}
	if c.r, err = d.NewReader(); err != nil {
		return nil, err
	}

	d.Sizes.begin(g)
	return c, nil
}

// Run reads all entries of the group, stores the result in Sizes, and ends the Count. blockBytes
// returns the size of one block of a pack. If Run fails, the group's size stays unknown.
func (c *Count) Run(ctx context.Context, blockBytes func(pack uint32) float64) error {
	var found [forms]Size
	var bytes [forms]float64
	var err error
	for volume := range c.volumes {
		if err = c.volume(ctx, volume, func(form int, pack uint32) {
			bytes[form] += blockBytes(pack)
			found[form] = Size{Blocks: found[form].Blocks + 1, Bytes: int64(bytes[form])}
		}); err != nil {
			break
		}
	}

	err = errors.Join(err, c.r.Close())
	c.sizes.end(c.group, found, err == nil)
	if err != nil {
		return fmt.Errorf("count what group %s stores: %w", c.group, err)
	}
	return nil
}

// entriesPerCheck is the number of entries read between checks for cancellation.
const entriesPerCheck = 1 << 12

// volume calls f with the pack of each block of a volume. As in Usage, a block counts once for each
// span of points that have it at the same location.
func (c *Count) volume(ctx context.Context, volume uint32, f func(form int, pack uint32)) error {
	var newer, s Slot
	last, n := ^uint64(0), 0
	c.r.key = appendSlotKey(c.r.key[:0], volume, 0, ^uint64(0))

	for ok := c.r.it.SeekGE(c.r.key); ok; ok = c.r.it.Next() {
		v, slot, _, err := parseSlotKey(c.r.it.Key())
		if err != nil || v != volume {
			return err
		}
		if n++; n%entriesPerCheck == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		if _, err := c.r.entry(&s); err != nil {
			return err
		}
		if slot != last {
			newer = Slot{}
		}

		for i := range s {
			for form, at := range s[i].Locs() {
				if at != (Loc{}) && at != newer[i].Locs()[form] {
					f(form, at.Pack)
				}
			}
		}

		newer, last = s, slot
	}

	return c.r.failed()
}

// RecordShrink records that recompression has reduced a group's size by the given number of bytes.
func (s *Sizes) RecordShrink(g ident.GroupID, bytes int64) {
	s.apply(g, sizeChanges{Whole: {bytes: -bytes}})
}

// RecordDeltas records that whole blocks have been replaced with deltas.
func (s *Sizes) RecordDeltas(g ident.GroupID, whole Size, deltaBytes int64) {
	s.apply(g, sizeChanges{
		Whole: {born: -whole.Blocks, fresh: -whole.Blocks, bytes: -whole.Bytes},
		Delta: {born: whole.Blocks, fresh: whole.Blocks, bytes: deltaBytes},
	})
}
