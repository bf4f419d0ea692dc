package gc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/target/backoff"
)

// Compactor rewrites store packs that are mostly dead, and recompresses lightly compressed packs when space is short. It moves the blocks of one
// group at a time with the group's work lock held, so that ingesting or forgetting a point never sees a block move. Readers take
// no lock, and look a moved block up again. Only Signal, Postpone and UntilIdle may be called concurrently with other methods.
type Compactor struct {
	s       *store.Store
	opt     Options
	groups  *group.Table
	deleter *Deleter
	wake    chan struct{}    // has a buffer of one
	stuck   map[uint32]int64 // live block counts of packs that compaction could not empty

	postponed atomic.Pointer[time.Time] // time of the last call to Postpone; nil if there was none
}

// NewCompactor returns a Compactor that uses the options of deleter.
func NewCompactor(s *store.Store, groups *group.Table, deleter *Deleter) *Compactor {
	return &Compactor{s: s, opt: deleter.opt, groups: groups, deleter: deleter,
		wake: make(chan struct{}, 1), stuck: map[uint32]int64{}}
}

// Signal asks the Compactor to look for work soon. It never blocks.
func (c *Compactor) Signal() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// Run compacts packs until the store is closed.
func (c *Compactor) Run() {
	c.s.LowerPriority()
	var again <-chan time.Time
	for {
		select {
		case <-c.s.Ctx.Done():
			return
		case <-c.wake:
		case <-again:
		}
		err := c.Round(c.s.Ctx)
		wait, repackErr := c.Repack(c.s.Ctx)
		if again = nil; wait > 0 {
			again = time.After(wait)
		}
		if err = errors.Join(err, repackErr); err != nil && c.s.Ctx.Err() == nil {
			c.s.Opt.Logger.Error("replica: cannot compact store packs", "err", err)
		}
	}
}

// Round compacts every pack that is mostly dead, at the rate of Options.CompactBytesPerSec.
func (c *Compactor) Round(ctx context.Context) error {
	return c.compactAll(ctx, c.victims(), func() bool { return true })
}

// compactAll compacts the given packs, and stops early when proceed returns false.
func (c *Compactor) compactAll(ctx context.Context, victims []uint32, proceed func() bool) error {
	if len(victims) == 0 {
		return nil
	}
	o, err := c.s.Owners()
	if err != nil {
		return err
	}
	var errs []error
	sizes := c.s.PackStore.Packs()
	for _, no := range victims {
		if err := c.CompactPack(ctx, o, no); err != nil {
			errs = append(errs, err)
		}
		if live := c.s.Index.Packs.Usage(no).Live; live > 0 {
			c.stuck[no] = live
		}
		errs = append(errs, c.deleter.DeleteDead())
		if !pause(ctx, sizes[no], c.opt.CompactBytesPerSec) || !proceed() {
			break
		}
	}
	return errors.Join(errs...)
}

// pause sleeps for the time that n bytes take at the given rate. It returns false if ctx ends first.
func pause(ctx context.Context, n, perSec int64) bool {
	return backoff.Sleep(ctx, time.Duration(float64(n)/float64(perSec)*float64(time.Second))) == nil
}

// victims lists the packs to compact, those with the fewest live blocks first.
func (c *Compactor) victims() []uint32 {
	usage := c.s.Index.Packs.All()
	var out []uint32
	for no, u := range usage {
		if u.Live <= 0 || u.Live*store.CompactDivisor > u.Total || !c.s.PackStore.Closed(no) {
			continue
		}
		if live, tried := c.stuck[no]; !tried || live != u.Live {
			out = append(out, no)
		}
	}
	for no := range c.stuck {
		if _, there := usage[no]; !there {
			delete(c.stuck, no)
		}
	}
	slices.SortFunc(out, func(a, b uint32) int { return int(usage[a].Live - usage[b].Live) })
	return out
}

// CompactPack moves the live blocks of a pack to another pack. It does not delete the pack.
func (c *Compactor) CompactPack(ctx context.Context, o *store.Owners, no uint32) error {
	frames, bad, err := o.Survey(no)
	if err != nil {
		return err
	}
	if bad != nil {
		c.s.Opt.Logger.Warn("replica: some of a store pack cannot be read", "pack", no, "err", bad)
	}
	for id, list := range frames {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		g, err := c.groups.Get(id)
		if err != nil {
			return err
		}
		g.Exclusive(func() { err = c.compactGroup(g, o.Numbers[id], list) })
		if err != nil {
			return fmt.Errorf("store pack %d, group %s: %w", no, id, err)
		}
	}
	return nil
}

func (c *Compactor) compactGroup(g *group.Group, numbers map[uint32][]uint32, frames []store.Frame) error {
	encrypter, err := c.s.Opt.Keys.Encrypter(c.s.Ctx, g.ID())
	if err != nil {
		return err
	}
	m, err := c.s.Index.NewMover()
	if err != nil {
		return err
	}
	e := &rewriter{s: c.s, group: g.ID(), m: m, numbers: numbers}
	e.builder.Encrypter, e.builder.Frees, e.builder.Bulk = encrypter, true, true
	for i := range frames {
		if err = e.frame(&frames[i]); err != nil {
			break
		}
	}
	if err == nil {
		err = e.flush()
	}
	return errors.Join(err, m.Close())
}

// rewriter moves the live blocks of one group out of a pack.
type rewriter struct {
	s        *store.Store
	m        *index.Mover
	numbers  map[uint32][]uint32
	builder  storepack.Builder
	moves    []slotMove
	group    ident.GroupID
	oldBytes int64 // bytes that the blocks in moves occupy in their old frames

	volume uint32 // volume, point and last slot of the frame that is being built
	point  uint64
	slot   uint64
}

// slotMove is a slot of a frame whose live blocks wait for their new location.
type slotMove struct {
	volume   uint32
	slot     uint64
	from     storepack.Ref
	blocks   []uint8 // in the old frame
	position storepack.Position
}

// frame adds the live blocks of a frame to the builder.
func (e *rewriter) frame(f *store.Frame) error {
	need := make([]store.Live, len(f.Head.Slots))
	live := false
	first := uint8(0)
	for i, c := range f.Head.Slots {
		var err error
		if need[i], err = store.LiveBlocks(e.m, e.numbers, f, c, first); err != nil {
			return err
		}
		live = live || need[i].Data != 0
		first += uint8(c.DataBlocks())
	}
	var content *storepack.Frame
	if live {
		var err error
		if content, err = e.s.PackStore.Read(f.Ref); err != nil {
			return err
		}
	}
	if e.volume != f.Head.Volume || e.point != f.Head.Point || f.Head.Slots[0].Slot <= e.slot {
		e.volume, e.point = f.Head.Volume, f.Head.Point
		e.builder.Start(e.volume, e.point)
	}
	first = 0
	for i, c := range f.Head.Slots {
		e.add(f, c, first, need[i], content)
		first += uint8(c.DataBlocks())
	}
	if e.builder.Len() >= store.BatchBytes || len(e.moves) >= store.BatchSlots {
		return e.flush()
	}
	return nil
}

// add adds the live blocks of one slot to the builder.
func (e *rewriter) add(f *store.Frame, c storepack.SlotChange, first uint8, n store.Live, content *storepack.Frame) {
	if n.Data|n.Zero == 0 {
		return
	}
	move := slotMove{volume: f.Head.Volume, slot: c.Slot, from: f.Ref}
	var blocks []storepack.Block
	at := first
	for i := range uint8(index.SlotBlocks) {
		bit := uint16(1) << i
		switch {
		case n.Data&bit != 0:
			h := f.Head.Blocks[at]
			blocks = append(blocks, storepack.Block{Index: i, Class: h.Class, Leaf: h.Leaf, Data: content.Block(int(at))})
			move.blocks = append(move.blocks, at)
		case n.Zero&bit != 0:
			blocks = append(blocks, storepack.Block{Index: i})
		}
		if c.Data&bit != 0 {
			at++
		}
	}
	move.position = e.builder.Add(c.Slot, blocks)
	e.slot = c.Slot
	e.oldBytes += int64(f.Ref.Len) * int64(len(move.blocks)) / int64(max(1, len(f.Head.Blocks)))
	e.moves = append(e.moves, move)
}

// flush makes the new frames durable, and then points the index to them.
func (e *rewriter) flush() error {
	if e.builder.Empty() {
		return nil
	}
	refs, batch, err := e.s.PackStore.Append(&e.builder)
	if err != nil {
		return err
	}
	defer batch.Release()
	if err := batch.Sync(); err != nil {
		return err
	}
	to := map[index.Loc]index.Loc{}
	type volumeSlot struct {
		volume uint32
		slot   uint64
	}
	slots := map[volumeSlot]bool{}
	for _, mv := range e.moves {
		for i, b := range mv.blocks {
			to[index.Loc{Ref: mv.from, Block: b}] = index.Loc{Ref: refs[mv.position.Frame], Block: mv.position.First + uint8(i)}
		}
		if len(mv.blocks) > 0 {
			for _, volume := range e.numbers[mv.volume] {
				slots[volumeSlot{volume, mv.slot}] = true
			}
		}
	}
	for p := range slots {
		if err := e.m.Move(p.volume, p.slot, to); err != nil {
			return err
		}
	}
	e.moves = e.moves[:0]
	for _, r := range refs {
		e.s.Rewritten.Add(int64(r.Len))
		e.oldBytes -= int64(r.Len)
	}
	if err := e.m.Commit(); err != nil {
		return err
	}
	e.s.Index.Sizes.RecordShrink(e.group, max(0, e.oldBytes))
	e.oldBytes = 0
	return nil
}
