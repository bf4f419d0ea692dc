package standby

import (
	"context"
	"errors"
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

// Manager runs a follower for each standby disk of the node. It is safe for concurrent use.
type Manager struct {
	s            *store.Store
	groups       *group.Table
	openBacking  disk.OpenBackingFunc
	rescue       disk.RescueFunc
	precedence   disk.Scheduler
	specsChanged chan struct{} // has a buffer of one

	mu        sync.Mutex
	byID      map[ident.UUID]*follower
	detaching map[*follower]bool         // followers that are being stopped
	torn      map[ident.UUID]disk.Status // detached disks that were left between two points
	specs     []disk.Spec                // from the last Set
	known     bool                       // Run has applied a Set at least once
}

// NewManager returns a Manager without disks.
func NewManager(s *store.Store, groups *group.Table, open disk.OpenBackingFunc, rescue disk.RescueFunc) *Manager {
	return &Manager{
		s:            s,
		groups:       groups,
		openBacking:  open,
		rescue:       rescue,
		specsChanged: make(chan struct{}, 1),
		byID:         map[ident.UUID]*follower{},
		detaching:    map[*follower]bool{},
		torn:         map[ident.UUID]disk.Status{},
	}
}

// Set records the wanted disks for Run to apply. It never blocks.
func (m *Manager) Set(specs []disk.Spec) {
	m.mu.Lock()
	m.specs = slices.Clone(specs)
	m.mu.Unlock()
	select {
	case m.specsChanged <- struct{}{}:
	default:
	}
}

// Run applies the changes from Set until the store is closed.
func (m *Manager) Run() {
	for {
		select {
		case <-m.s.Ctx.Done():
			return
		case <-m.specsChanged:
		}

		m.mu.Lock()
		specs := m.specs
		m.mu.Unlock()

		m.change(specs)
		m.mu.Lock()
		m.known = true
		m.mu.Unlock()

		for _, g := range m.groups.All() {
			g.Notify()
			g.Schedule()
		}
	}
}

func (m *Manager) change(specs []disk.Spec) {
	wanted := map[ident.UUID]disk.Spec{}
	for _, spec := range specs {
		if spec.Policy == "" {
			spec.Policy = disk.Refuse
		}
		if err := spec.Valid(); err != nil {
			m.s.Opt.Logger.Error("replica: ignoring a standby disk with invalid settings", "disk", spec.ID, "place", spec.Place, "err", err)
			continue
		}
		wanted[spec.ID] = spec
	}

	m.detachUnwanted(wanted)
	for _, spec := range wanted {
		if err := m.add(spec); err != nil {
			m.s.Opt.Logger.Error("replica: cannot add a standby disk", "disk", spec.ID, "place", spec.Place, "err", err)
		}
	}
}

// PinsKnown reports whether all disks of a group are known and have pinned the points that they
// need. A nil g stands for all groups.
func (m *Manager) PinsKnown(g *group.Group) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, f := range m.byID {
		if (g == nil || f.g == g) && !f.pinned.Load() {
			return false
		}
	}
	return m.known
}

// detachUnwanted starts to detach the disks that are not in wanted or whose spec has changed. It
// does not wait for them.
func (m *Manager) detachUnwanted(wanted map[ident.UUID]disk.Spec) {
	m.mu.Lock()
	defer m.mu.Unlock()

	for id, f := range m.byID {
		spec, follows := wanted[id]
		if follows && spec == f.d.Spec() {
			continue
		}

		delete(m.byID, id)
		m.detaching[f] = true

		go func() {
			if follows && spec.Group != f.d.Spec().Group { // a disk left between two points could not be completed from the new group
				f.stayAtPoint()
			}
			f.detach(!follows)
		}()
	}
}

// add starts a follower for a disk, unless it has one. It does not wait for the disk.
func (m *Manager) add(spec disk.Spec) error {
	g, err := m.groups.Get(spec.Group)
	if err != nil {
		return err
	}

	d, err := disk.New(spec, disk.Options{
		Dir:         m.s.Path("disks"),
		FS:          m.s.Opt.FS,
		OpenBacking: m.openBacking,
		Precedence:  &m.precedence,
		Logger:      m.s.Opt.Logger,
		Rescue:      m.rescue,
		Successor:   m.successor,
	})
	if err != nil {
		return err
	}

	m.mu.Lock()
	defer m.mu.Unlock()

	if m.s.Ctx.Err() != nil || m.byID[spec.ID] != nil {
		return nil
	}

	f := &follower{
		s:       m.s,
		manager: m,
		d:       d,
		g:       g,
		wake:    make(chan struct{}, 1),
		leaving: make(chan struct{}),
		done:    make(chan struct{}),
		gone:    make(chan struct{}),
	}

	f.ctx, f.cancel = context.WithCancel(m.s.Ctx)
	for o := range m.detaching {
		if was := o.d.Spec(); was.ID == spec.ID || was.Kind == spec.Kind && was.Place == spec.Place {
			f.after = append(f.after, o)
		}
	}

	delete(m.torn, spec.ID)
	m.byID[spec.ID] = f
	f.unlist = m.s.Standbys.Add(spec.Group, spec.Volume, d)
	f.signal() // check for a point at once
	go f.run(f.ctx)
	return nil
}

// Wake notifies the disks of a group of a new point. It never blocks.
func (m *Manager) Wake(id ident.GroupID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, f := range m.byID {
		if f.g.ID() != id {
			continue
		}
		f.signal()
	}
}

// List probes the disks and returns their status, sorted by ID.
func (m *Manager) List() []disk.Status { return m.ListExcept(nil) }

// ListExcept is like List, but neither probes nor returns the disks whose IDs are in skip.
func (m *Manager) ListExcept(skip map[ident.UUID]bool) []disk.Status {
	m.mu.Lock()
	all := slices.AppendSeq(slices.Collect(maps.Values(m.byID)), maps.Keys(m.detaching))
	list := slices.Collect(maps.Values(m.torn))
	m.mu.Unlock()

	all = slices.DeleteFunc(all, func(f *follower) bool { return skip[f.d.Status().Spec.ID] })
	list = slices.DeleteFunc(list, func(st disk.Status) bool { return skip[st.Spec.ID] })

	m.probe(all)
	for _, f := range all {
		list = append(list, f.d.Status())
	}
	slices.SortFunc(list, func(a, b disk.Status) int { return slices.Compare(a.Spec.ID[:], b.Spec.ID[:]) })
	return list
}

// With calls do for a disk that has a follower. The context passed to do ends when the disk is
// detached.
func (m *Manager) With(ctx context.Context, id ident.UUID, do func(context.Context, *disk.Disk, disk.Volume) error) error {
	m.mu.Lock()
	f := m.byID[id]
	m.mu.Unlock()
	if f == nil {
		return fmt.Errorf("%w: %s", store.ErrNoDisk, id)
	}
	defer f.signal() // the call may have left work for the follower
	ctx, cancel := f.within(ctx)
	defer cancel()
	return do(ctx, f.d, &volume{f: f})
}

// Reached reports whether each of the disks exists and is at the point with the given number or a
// later one. It returns the error of a disk that is in conflict.
func (m *Manager) Reached(g *group.Group, disks []ident.UUID, number uint64) (bool, error) {
	list := make([]*follower, len(disks))
	m.mu.Lock()
	for i, id := range disks {
		list[i] = m.byID[id]
	}
	m.mu.Unlock()

	if slices.ContainsFunc(list, func(f *follower) bool { return f == nil || f.g != g }) { // point numbers are only comparable within a group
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

// probeEvery is the interval between checks that a disk has not been changed or replaced.
const probeEvery = 2 * time.Second

// Watch probes all disks periodically until the store is closed. It is needed because an idle
// follower does not touch its disk.
func (m *Manager) Watch() {
	for backoff.Sleep(m.s.Ctx, probeEvery) == nil {
		m.mu.Lock()
		all := slices.Collect(maps.Values(m.byID))
		m.mu.Unlock()
		m.probe(all)
	}
}

// probe checks the disks in parallel. It stops waiting after probeTimeout, in case a file system
// does not respond.
func (m *Manager) probe(all []*follower) {
	var wg sync.WaitGroup
	for _, f := range all {
		wg.Go(func() {
			if f.d.CheckFile() {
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

// Prioritize gives the disks priority over the others, and blocks until changed is closed, ctx ends
// or the store is closed.
func (m *Manager) Prioritize(ctx context.Context, disks []ident.UUID, changed <-chan struct{}) error {
	m.mu.Lock()
	for _, id := range disks {
		if f := m.byID[id]; f != nil {
			defer f.d.Prioritize()()
		}
	}
	m.mu.Unlock()

	select {
	case <-changed:
		return nil
	case <-m.s.Ctx.Done():
		return store.ErrClosed
	case <-ctx.Done():
		return ctx.Err()
	}
}

// detached records that a disk was closed with the result err.
func (m *Manager) detached(f *follower, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.detaching, f)
	if errors.Is(err, disk.ErrTorn) {
		st := f.d.Status()
		st.State, st.Err = disk.Detached, err
		m.torn[st.Spec.ID] = st
	}
}

// Close stops all followers and closes their disks, without marking them as detached.
func (m *Manager) Close() error {
	m.mu.Lock()
	for _, f := range m.byID {
		m.detaching[f] = true
		go f.detach(false)
	}

	clear(m.byID)
	var all []*follower
	for f := range m.detaching {
		all = append(all, f)
	}
	m.mu.Unlock()

	enough := time.NewTimer(closeMax)
	defer enough.Stop()

	for _, f := range all {
		select {
		case <-f.gone:
		case <-enough.C:
			return errors.New("a disk does not respond, and was not closed: " + f.d.Spec().Place)
		}
	}

	return nil
}
