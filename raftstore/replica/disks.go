package replica

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/target/backoff"
)

// follower runs one disk of this node: one goroutine that brings it on whenever its group has a newer point.
type follower struct {
	s      *Set
	d      *disk.Disk
	g      *group
	wake   chan struct{}   // holds one
	ctx    context.Context // ends when the disk is let go
	cancel context.CancelFunc

	after   []*follower   // of the same disk or place, to be gone before this one begins
	leaving chan struct{} // closed when no other change is to begin
	done    chan struct{} // closed when run has ended
	gone    chan struct{} // closed when the disk is closed
	pinned  bool          // the points that the disk needs are kept; guarded by the lock of the set
}

// SetDisks tells which disks this node keeps. New ones begin to follow, those that are not listed any more are let go
// with what they show, and one whose description has changed is let go and begun again. It must be called once, even
// without disks, before anything is forgotten, since a disk may need it. It never blocks: the change is made by a
// goroutine of the set, in the order of the calls; a description that is not valid is logged and left out.
func (s *Set) SetDisks(specs []DiskSpec) {
	s.mu.Lock()
	s.specs = slices.Clone(specs)
	s.mu.Unlock()
	select {
	case s.respecs <- struct{}{}:
	default:
	}
}

// keepDisks makes the changes that SetDisks asks for until the set is closed.
func (s *Set) keepDisks() {
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-s.respecs:
		}
		s.mu.Lock()
		specs := s.specs
		s.mu.Unlock()
		s.changeDisks(specs)
		s.mu.Lock()
		s.known = true
		for _, g := range s.groups {
			g.tell()
			s.queue.add(g)
		}
		s.mu.Unlock()
	}
}

func (s *Set) changeDisks(specs []DiskSpec) {
	wanted := map[ident.UUID]DiskSpec{}
	for _, spec := range specs {
		if spec.Policy == "" {
			spec.Policy = disk.Refuse
		}
		if err := spec.Valid(); err != nil {
			s.opt.Logger.Error("replica: disk is left out", "disk", spec.ID, "place", spec.Place, "err", err)
			continue
		}
		wanted[spec.ID] = spec
	}
	s.dropDisks(wanted)
	for _, spec := range wanted {
		if err := s.addDisk(spec); err != nil {
			s.opt.Logger.Error("replica: disk is left out", "disk", spec.ID, "place", spec.Place, "err", err)
		}
	}
}

// disksKnown reports whether the disks of a group, nil for all, are known, and the points that they need.
func (s *Set) disksKnown(g *group) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.disks {
		if (g == nil || f.g == g) && !f.pinned {
			return false
		}
	}
	return s.known
}

// dropDisks lets go of the disks that are not wanted as they are. It does not wait for any of them.
func (s *Set) dropDisks(wanted map[ident.UUID]DiskSpec) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, f := range s.disks {
		spec, follows := wanted[id]
		if follows && spec == f.d.Spec() {
			continue
		}
		delete(s.disks, id)
		s.parting[f] = true
		go f.part(!follows)
	}
}

// addDisk begins to follow a disk, unless that is done already. It waits for no disk.
func (s *Set) addDisk(spec DiskSpec) error {
	g, err := s.group(spec.Group)
	if err != nil {
		return err
	}
	d, err := disk.New(spec, disk.Options{Dir: s.path("disks"), FS: s.opt.FS, OpenBacking: s.opt.OpenBacking,
		Precedence: &s.precedence, Logger: s.opt.Logger})
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.disks[spec.ID] != nil {
		return nil
	}
	f := &follower{s: s, d: d, g: g, wake: make(chan struct{}, 1), leaving: make(chan struct{}), done: make(chan struct{}), gone: make(chan struct{})}
	f.ctx, f.cancel = context.WithCancel(s.ctx)
	for o := range s.parting {
		if was := o.d.Spec(); was.ID == spec.ID || was.Kind == spec.Kind && was.Place == spec.Place {
			f.after = append(f.after, o)
		}
	}
	delete(s.torn, spec.ID)
	s.disks[spec.ID] = f
	f.nudge() // a new point may have done so already
	go f.run(f.ctx)
	return nil
}

// lookEvery is between two looks whether a disk is still what it was.
const lookEvery = 2 * time.Second

// run follows until it is cancelled.
func (f *follower) run(ctx context.Context) {
	defer close(f.done)
	f.s.lowerPriority()
	if !f.begin(ctx) {
		return
	}
	wait := retryMin
	var again <-chan time.Time
	look := time.NewTicker(lookEvery)
	defer look.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.leaving:
			return
		case <-f.wake:
		case <-again:
		case <-look.C:
			if !f.d.Look() {
				continue
			}
		}
		err := f.d.Follow(ctx, &volume{f: f})
		f.g.pin(f.d.Spec().ID, f.d.Needs())
		f.g.tell()
		f.s.queue.add(f.g) // points that the disk needed may be forgotten now
		again = nil
		switch {
		case ctx.Err() != nil:
			return
		case err == nil || errors.Is(err, disk.ErrConflict):
			wait = retryMin
		default:
			f.s.opt.Logger.Error("replica: disk does not follow", "again_in", wait, "err", err)
			again = time.After(wait)
			wait = backoff.Policy{First: retryMin, Max: retryMax}.Next(wait)
		}
	}
}

// begin waits for those that had the disk before, and has the points kept that it needs: its sidecar tells them before the disk has
// answered.
func (f *follower) begin(ctx context.Context) bool {
	for _, o := range f.after {
		select {
		case <-o.gone:
		case <-ctx.Done():
			return false
		}
	}
	f.after = nil
	f.g.pin(f.d.Spec().ID, f.d.Remember())
	f.s.mu.Lock()
	f.pinned = true
	f.s.mu.Unlock()
	f.s.queue.add(f.g)
	return true
}

// wakeDisks tells the disks of a group that there is a newer point.
func (s *Set) wakeDisks(id ident.GroupID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.disks {
		if f.g.id != id {
			continue
		}
		f.nudge()
	}
}

// nudge has the follower look for a newer point; it never blocks.
func (f *follower) nudge() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// pin keeps the points that a disk needs.
func (g *group) pin(id ident.UUID, needs []uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.pins[id] = needs
}

func (g *group) unpin(id ident.UUID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.pins, id)
}

// Disks returns the condition of every disk of this node, by ID, after a look at each. Those that are being let go are among them, and
// those that were left between two points.
func (s *Set) Disks() []DiskStatus {
	s.mu.Lock()
	all := slices.AppendSeq(slices.Collect(maps.Values(s.disks)), maps.Keys(s.parting))
	list := slices.Collect(maps.Values(s.torn))
	s.mu.Unlock()
	s.look(all)
	for _, f := range all {
		list = append(list, f.d.Status())
	}
	slices.SortFunc(list, func(a, b DiskStatus) int { return slices.Compare(a.Spec.ID[:], b.Spec.ID[:]) })
	return list
}

// VerifyDisk compares every block of a disk with the point that it shows, and its state hash with the commit's.
func (s *Set) VerifyDisk(ctx context.Context, id ident.UUID) (r Report, err error) {
	err = s.atDisk(ctx, id, func(ctx context.Context, d *disk.Disk, v disk.Volume) error {
		r, err = d.Verify(ctx, v)
		return err
	})
	return r, err
}

// VerifyUnlessKnown is VerifyDisk, unless nobody else can have written to the disk since that was last done; known says so.
func (s *Set) VerifyUnlessKnown(ctx context.Context, id ident.UUID) (r Report, known bool, err error) {
	err = s.atDisk(ctx, id, func(ctx context.Context, d *disk.Disk, v disk.Volume) error {
		r, known, err = d.VerifyUnlessKnown(ctx, v)
		return err
	})
	return r, known, err
}

// atDisk calls do for a disk that follows. It ends early when the disk is let go.
func (s *Set) atDisk(ctx context.Context, id ident.UUID, do func(context.Context, *disk.Disk, disk.Volume) error) error {
	s.mu.Lock()
	f := s.disks[id]
	s.mu.Unlock()
	if f == nil {
		return fmt.Errorf("%w: %s", ErrNoDisk, id)
	}
	defer f.nudge() // what it found may be something to do
	ctx, cancel := f.within(ctx)
	defer cancel()
	return do(ctx, f.d, &volume{f: f})
}

// within returns a context that ends with ctx, and as soon as the disk is let go: whoever is told that it follows no more
// may start a guest on it.
func (f *follower) within(ctx context.Context) (context.Context, context.CancelFunc) {
	both, cancel := context.WithCancel(f.ctx)
	stop := context.AfterFunc(ctx, cancel)
	return both, func() {
		stop()
		cancel()
	}
}

// RepairDisk writes the blocks of a disk that differ from the point that it shows, and has it follow on. It ends early when
// the disk is let go.
func (s *Set) RepairDisk(ctx context.Context, id ident.UUID) (r disk.Repair, err error) {
	err = s.atDisk(ctx, id, func(ctx context.Context, d *disk.Disk, v disk.Volume) error {
		r, err = d.Repair(ctx, v)
		return err
	})
	return r, err
}

// disksReached reports whether each of the disks is there and shows the point with the number or a later one.
func (s *Set) disksReached(disks []ident.UUID, number uint64) (bool, error) {
	list := make([]*follower, len(disks))
	s.mu.Lock()
	for i, id := range disks {
		list[i] = s.disks[id]
	}
	s.mu.Unlock()
	if slices.Contains(list, nil) {
		return false, nil
	}
	for _, f := range list {
		st := f.d.Status()
		if st.State == disk.Conflict {
			return false, st.Err
		}
		if (st.State != disk.Clean || st.Number < number) && f.follows() {
			return false, nil
		}
	}
	return true, nil
}

// follows reports whether the disk's volume is part of the group's newest point, and all of it. One that is not stays as
// it is.
func (f *follower) follows() bool {
	f.g.mu.Lock()
	defer f.g.mu.Unlock()
	return f.g.newest != nil && f.g.newest.complete(f.d.Spec().Volume)
}

// volume is the history of a follower's volume, for package disk.
type volume struct{ f *follower }

var _ disk.Volume = (*volume)(nil)

func (v *volume) Newest(needs ...uint64) (disk.Content, error) {
	g := v.f.g
	g.mu.Lock()
	defer g.mu.Unlock()
	spec := v.f.d.Spec()
	if g.newest == nil || !g.newest.complete(spec.Volume) {
		return nil, nil
	}
	g.pins[spec.ID] = append(needs, g.newest.Number)
	return v.content(g.newest), nil
}

func (v *volume) content(h *held) *content {
	rec := h.Find(v.f.d.Spec().Volume)
	return &content{h: h, view: view{s: v.f.s, group: h.Group, volume: rec.Number, number: h.Number, size: rec.Size}}
}

func (v *volume) At(p ident.Point) (disk.Content, error) {
	rec, err := v.f.s.index.Lookup(p)
	if isNoPoint(err) {
		return nil, fmt.Errorf("%w: %w", disk.ErrGone, err)
	}
	if err != nil {
		return nil, err
	}
	h, err := newHeld(rec)
	if err != nil {
		return nil, err
	}
	if rec.Find(v.f.d.Spec().Volume) == nil {
		return nil, fmt.Errorf("%w: point %v does not have the volume", disk.ErrGone, p)
	}
	return v.content(h), nil
}

func (v *volume) Changed(from, to disk.Content, f func(first, count uint64) error) error {
	t := to.(*content)
	o, _ := from.(*content)
	if o == nil {
		return t.view.runs(f)
	}
	if o.view.volume != t.view.volume || o.view.number > t.view.number {
		return f(0, blockCount(max(o.view.size, t.view.size)))
	}
	slots, err := v.f.s.index.Changed(t.view.volume, o.view.number, t.view.number)
	if err != nil {
		return err
	}
	first, count := uint64(0), uint64(0)
	for it := slots.Iterator(); it.HasNext(); {
		slot := it.Next()
		if count > 0 && slot == first+count {
			count++
			continue
		}
		if count > 0 {
			if err := f(first*index.SlotBlocks, count*index.SlotBlocks); err != nil {
				return err
			}
		}
		first, count = slot, 1
	}
	if count == 0 {
		return nil
	}
	return f(first*index.SlotBlocks, count*index.SlotBlocks)
}

// content is a volume at one point, for package disk. The point is kept while the disk needs it.
type content struct {
	h    *held
	view view
}

func (c *content) Point() ident.Point { return c.h.Point.Point }

func (c *content) Number() uint64 { return c.h.Number }

func (c *content) Size() int64 { return c.view.size }

func (c *content) State() leaf.State {
	for i := range c.h.Volumes {
		if c.h.Volumes[i].Number == c.view.volume {
			return c.h.state(c.h.Volumes[i].ID).State
		}
	}
	return leaf.State{}
}

func (c *content) ReadAt(p []byte, off int64) error { return c.view.ReadAt(p, off) }

func (c *content) Blocks(first uint64, out []disk.BlockInfo) error {
	b := make([]index.Block, len(out))
	if err := c.view.leaves(first, b); err != nil {
		return err
	}
	for i := range b {
		out[i] = disk.BlockInfo{Leaf: b[i].Leaf, Class: b[i].Class}
	}
	return nil
}

// runs calls f with runs of blocks outside of which the volume is zero.
func (w *view) runs(f func(first, count uint64) error) error {
	r, err := w.s.index.NewReader()
	if err != nil {
		return err
	}
	var s index.Slot
	slot, ok, err := r.Next(w.volume, 0, w.number, &s)
	for ; ok && err == nil; slot, ok, err = r.Next(w.volume, slot+1, w.number, &s) {
		if s.Mask() != 0 {
			err = f(slot*index.SlotBlocks, index.SlotBlocks)
		}
		if err != nil {
			break
		}
	}
	return errors.Join(err, r.Close())
}
