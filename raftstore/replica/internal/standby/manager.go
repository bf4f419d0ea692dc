package standby

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/target/backoff"
)

// Manager are the standby disks of a node. The Set owns them; they own a follower for each disk. They read points from the stores, have
// groups keep the points that disks need, and guard which disks there are.
type Manager struct {
	s            *store.Store
	groups       *group.Table
	openBacking  disk.OpenBackingFunc
	precedence   disk.Precedence
	specsChanged chan struct{} // buffers one: specs has changed

	mu        sync.Mutex
	byID      map[ident.UUID]*follower
	detaching map[*follower]bool         // that are being let go
	torn      map[ident.UUID]disk.Status // disks that were left between two points
	specs     []disk.Spec                // by the last SetDisks
	known     bool                       // the disks of a SetDisks were looked at: points that they need can be told from others
}

// NewManager returns a Manager without disks.
func NewManager(s *store.Store, groups *group.Table, open disk.OpenBackingFunc) *Manager {
	return &Manager{s: s, groups: groups, openBacking: open, specsChanged: make(chan struct{}, 1), byID: map[ident.UUID]*follower{},
		detaching: map[*follower]bool{}, torn: map[ident.UUID]disk.Status{}}
}

func (t *Manager) Set(specs []disk.Spec) {
	t.mu.Lock()
	t.specs = slices.Clone(specs)
	t.mu.Unlock()
	select {
	case t.specsChanged <- struct{}{}:
	default:
	}
}

// Run makes the changes that SetDisks asks for until the set is closed.
func (t *Manager) Run() {
	for {
		select {
		case <-t.s.Ctx.Done():
			return
		case <-t.specsChanged:
		}
		t.mu.Lock()
		specs := t.specs
		t.mu.Unlock()
		t.change(specs)
		t.mu.Lock()
		t.known = true
		t.mu.Unlock()
		for _, g := range t.groups.All() {
			g.Notify()
			g.Schedule()
		}
	}
}

func (t *Manager) change(specs []disk.Spec) {
	wanted := map[ident.UUID]disk.Spec{}
	for _, spec := range specs {
		if spec.Policy == "" {
			spec.Policy = disk.Refuse
		}
		if err := spec.Valid(); err != nil {
			t.s.Opt.Logger.Error("replica: disk is left out", "disk", spec.ID, "place", spec.Place, "err", err)
			continue
		}
		wanted[spec.ID] = spec
	}
	t.detachUnwanted(wanted)
	for _, spec := range wanted {
		if err := t.add(spec); err != nil {
			t.s.Opt.Logger.Error("replica: disk is left out", "disk", spec.ID, "place", spec.Place, "err", err)
		}
	}
}

// PinsKnown reports whether the disks of a group, nil for all, are known, and the points that they need.
func (t *Manager) PinsKnown(g *group.Group) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, f := range t.byID {
		if (g == nil || f.g == g) && !f.pinned.Load() {
			return false
		}
	}
	return t.known
}

// detachUnwanted lets go of the disks that are not wanted as they are. It does not wait for any of them.
func (t *Manager) detachUnwanted(wanted map[ident.UUID]disk.Spec) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, f := range t.byID {
		spec, follows := wanted[id]
		if follows && spec == f.d.Spec() {
			continue
		}
		delete(t.byID, id)
		t.detaching[f] = true
		go func() {
			if follows && spec.Group != f.d.Spec().Group { // the new group has neither of the points that the disk may be between
				f.stayAtPoint()
			}
			f.detach(!follows)
		}()
	}
}

// add begins to follow a disk, unless that is done already. It waits for no disk.
func (t *Manager) add(spec disk.Spec) error {
	g, err := t.groups.Get(spec.Group)
	if err != nil {
		return err
	}
	d, err := disk.New(spec, disk.Options{Dir: t.s.Path("disks"), FS: t.s.Opt.FS, OpenBacking: t.openBacking,
		Precedence: &t.precedence, Logger: t.s.Opt.Logger})
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.s.Ctx.Err() != nil || t.byID[spec.ID] != nil {
		return nil
	}
	f := &follower{s: t.s, manager: t, d: d, g: g, wake: make(chan struct{}, 1), leaving: make(chan struct{}), done: make(chan struct{}), gone: make(chan struct{})}
	f.ctx, f.cancel = context.WithCancel(t.s.Ctx)
	for o := range t.detaching {
		if was := o.d.Spec(); was.ID == spec.ID || was.Kind == spec.Kind && was.Place == spec.Place {
			f.after = append(f.after, o)
		}
	}
	delete(t.torn, spec.ID)
	t.byID[spec.ID] = f
	f.signal() // a new point may have done so already
	go f.run(f.ctx)
	return nil
}

// Wake tells the disks of a group that there is a newer point.
func (t *Manager) Wake(id ident.GroupID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, f := range t.byID {
		if f.g.ID() != id {
			continue
		}
		f.signal()
	}
}

func (t *Manager) List() []disk.Status {
	t.mu.Lock()
	all := slices.AppendSeq(slices.Collect(maps.Values(t.byID)), maps.Keys(t.detaching))
	list := slices.Collect(maps.Values(t.torn))
	t.mu.Unlock()
	t.probe(all)
	for _, f := range all {
		list = append(list, f.d.Status())
	}
	slices.SortFunc(list, func(a, b disk.Status) int { return slices.Compare(a.Spec.ID[:], b.Spec.ID[:]) })
	return list
}

// With calls do for a disk that follows. It ends early when the disk is let go.
func (t *Manager) With(ctx context.Context, id ident.UUID, do func(context.Context, *disk.Disk, disk.Volume) error) error {
	t.mu.Lock()
	f := t.byID[id]
	t.mu.Unlock()
	if f == nil {
		return fmt.Errorf("%w: %s", store.ErrNoDisk, id)
	}
	defer f.signal() // what it found may be something to do
	ctx, cancel := f.within(ctx)
	defer cancel()
	return do(ctx, f.d, &volume{f: f})
}

// Reached reports whether each of the disks is there and shows the point with the number or a later one.
func (t *Manager) Reached(g *group.Group, disks []ident.UUID, number uint64) (bool, error) {
	list := make([]*follower, len(disks))
	t.mu.Lock()
	for i, id := range disks {
		list[i] = t.byID[id]
	}
	t.mu.Unlock()
	if slices.ContainsFunc(list, func(f *follower) bool { return f == nil || f.g != g }) { // numbers are those of one group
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

// probeEvery is between two looks whether a disk is still what it was.
const probeEvery = 2 * time.Second

// Watch looks at all disks now and then, until the set is closed. A follower sleeps as long as its disk has nothing to do.
func (t *Manager) Watch() {
	for backoff.Sleep(t.s.Ctx, probeEvery) == nil {
		t.mu.Lock()
		all := slices.Collect(maps.Values(t.byID))
		t.mu.Unlock()
		t.probe(all)
	}
}

// probe has disks looked at side by side. One whose file system does not answer is left behind.
func (t *Manager) probe(all []*follower) {
	var wg sync.WaitGroup
	for _, f := range all {
		wg.Go(func() {
			if f.d.Look() {
				f.signal()
			}
		})
	}
	looked := make(chan struct{})
	go func() {
		defer close(looked)
		wg.Wait()
	}()
	enough := time.NewTimer(probeTimeout)
	defer enough.Stop()
	select {
	case <-looked:
	case <-enough.C:
	}
}

// Prioritize returns when there is news of a group. Until then its disks go before others.
func (t *Manager) Prioritize(ctx context.Context, disks []ident.UUID, news <-chan struct{}) error {
	t.mu.Lock()
	for _, id := range disks {
		if f := t.byID[id]; f != nil {
			defer f.d.Hurry()()
		}
	}
	t.mu.Unlock()
	select {
	case <-news:
		return nil
	case <-t.s.Ctx.Done():
		return store.ErrClosed
	case <-ctx.Done():
		return ctx.Err()
	}
}
