package index

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/weirstor/weir/intercept/ident"
)

// Size is what the points of a group have in store packs: blocks of content that an entry refers to, and about how many bytes
// of packs they take. A block that is written is counted with its share of its frame. One that is forgotten takes the mean of
// the group's blocks with it, since nothing tells how well that one was compressed.
type Size struct {
	Blocks, Bytes int64
}

// born counts blocks, fresh of which were written with so many bytes; what a history takes up again counts as the mean.
func (h *Size) born(blocks, fresh, bytes int64) {
	h.Bytes = max(0, h.Bytes+bytes+h.meanBytes(blocks-fresh))
	h.Blocks += blocks
}

func (h *Size) dead(blocks int64) {
	h.Bytes -= h.meanBytes(blocks)
	h.Blocks -= blocks
	if h.Blocks <= 0 {
		*h = Size{}
	}
}

// meanBytes is what so many blocks of the mean take.
func (h *Size) meanBytes(blocks int64) int64 {
	if h.Blocks <= 0 {
		return 0
	}
	return int64(float64(h.Bytes) * float64(blocks) / float64(h.Blocks))
}

// sizeDelta collects changes of what a group stores, for one batch.
type sizeDelta struct{ born, fresh, bytes, dead int64 }

// apply adds the changes of a committed batch.
func (d *sizeDelta) apply(h *Size) {
	h.born(d.born, d.fresh, d.bytes)
	h.dead(d.dead)
}

// Sizes knows what each group stores, once a Count has found it out; whoever commits entries tells it what that changed. It is in
// memory alone and calls nothing.
type Sizes struct {
	mu     sync.Mutex
	groups map[ident.GroupID]*counted
}

// begin collects the changes of a group until its Count ends.
func (s *Sizes) begin(g ident.GroupID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.groups[g] = &counted{}
}

// end takes what a Count has found; without ok the group is not known.
func (s *Sizes) end(g ident.GroupID, found Size, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !ok {
		delete(s.groups, g)
		return
	}
	for _, delta := range s.groups[g].since {
		delta.apply(&found)
	}
	s.groups[g] = &counted{Size: found, done: true}
}

// counted is a group whose blocks are counted, or were.
type counted struct {
	Size
	done  bool
	since []sizeDelta // committed since the Count began, while it is not done
}

// Of returns what a group stores; ok is false while it has not been counted since Open.
func (s *Sizes) Of(g ident.GroupID) (size Size, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.groups[g]
	if c == nil || !c.done {
		return Size{}, false
	}
	return c.Size, true
}

// apply adds changes that were committed to what the group stores, if that is known or being counted.
func (s *Sizes) apply(g ident.GroupID, delta sizeDelta) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch c := s.groups[g]; {
	case c == nil || delta == (sizeDelta{}):
	case c.done:
		delta.apply(&c.Size)
	default:
		c.since = append(c.since, delta)
	}
}

// Count finds out what a group stores. Not safe for concurrent use.
type Count struct {
	sizes   *Sizes
	group   ident.GroupID
	volumes map[uint32]bool
	r       *Reader
}

// BeginCount begins to count what a group stores. Nobody may write entries of the group during the call; during Run they may.
func (d *DB) BeginCount(g ident.GroupID) (*Count, error) {
	c := &Count{sizes: d.Sizes, group: g, volumes: map[uint32]bool{}}
	if err := d.Volumes.OfGroup(g, func(v Volume) { c.volumes[v.Number] = true }); err != nil {
		return nil, err
	}
	v, err := d.get(intakeKey(g)) // what an intake that failed has left goes by the next one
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

// Run reads all entries of the group; blockBytes returns how many bytes a block of a pack takes. Sizes knows the group from then on. It
// ends the Count; when it fails, the group is not known.
func (c *Count) Run(ctx context.Context, blockBytes func(pack uint32) float64) error {
	blocks, bytes := int64(0), 0.0
	var err error
	for volume := range c.volumes {
		if err = c.volume(ctx, volume, func(pack uint32) {
			blocks++
			bytes += blockBytes(pack)
		}); err != nil {
			break
		}
	}
	err = errors.Join(err, c.r.Close())
	c.sizes.end(c.group, Size{Blocks: blocks, Bytes: int64(bytes)}, err == nil)
	if err != nil {
		return fmt.Errorf("count what group %s stores: %w", c.group, err)
	}
	return nil
}

// stepsPerLook is how many entries are read between two looks at whether to go on.
const stepsPerLook = 1 << 12

// volume calls f with the pack of each block of a volume: a block counts once for each stretch of points that has it at one
// place, as it does in Usage.
func (c *Count) volume(ctx context.Context, volume uint32, f func(pack uint32)) error {
	var newer, s Slot
	last, n := ^uint64(0), 0
	c.r.key = appendSlotKey(c.r.key[:0], volume, 0, ^uint64(0))
	for ok := c.r.it.SeekGE(c.r.key); ok; ok = c.r.it.Next() {
		v, slot, _, err := parseSlotKey(c.r.it.Key())
		if err != nil || v != volume {
			return err
		}
		if n++; n%stepsPerLook == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		if _, err := c.r.entry(&s); err != nil {
			return err
		}
		if slot != last {
			newer = Slot{}
		}
		for i := range s {
			if at := s[i].Loc; at != (Loc{}) && at != newer[i].Loc {
				f(at.Pack)
			}
		}
		newer, last = s, slot
	}
	return c.r.failed()
}

// Shrunk takes note that blocks of a group take so many bytes less, since they were compressed again.
func (s *Sizes) Shrunk(g ident.GroupID, bytes int64) { s.apply(g, sizeDelta{bytes: -bytes}) }
