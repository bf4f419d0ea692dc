package appliance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/migrate"
	"github.com/weirstor/weir/intercept/ident"
)

// migration is the move of a group, at most one at a time. Safe for concurrent use.
type migration struct {
	g     *group
	store migrate.Store

	mu      sync.Mutex
	m       *migrate.Migration // nil: there never was one; changed by the running cutover only while there is one
	running context.CancelFunc // ends the running cutover; nil: none runs
	ended   chan struct{}      // closed when the running cutover is over
	closed  bool
}

// openMigration reads what an earlier process left. A cutover that was cut off before its point of no return is over, for
// the writes that it held go on; beyond it the source stays fenced.
func openMigration(g *group, dir string) (*migration, error) {
	x := &migration{g: g, store: migrate.NewStore(dir)}
	var err error
	if x.m, err = x.store.Load(); err != nil || x.m == nil {
		return x, err
	}
	switch x.m.State {
	case migrate.Cutting:
		there, err := exists(g.hooks.path(hookResume))
		if err == nil && there {
			err = g.hooks.owe(hookResume)
		}
		if err != nil {
			return x, err
		}
		x.m.State, x.m.Error = migrate.Following, "the process ended during the cutover; nothing was given away"
		return x, x.store.Save(x.m)
	case migrate.Fenced:
		err := fmt.Errorf("%w: migration %s is beyond its point of no return, and not finished", errMoved, x.m.ID)
		g.parted.set(err)
		g.path.Fence(err)
		g.event("error", "migration.fenced", fmt.Sprintf("group %s is read-only: %v; go on with: weir migrate cutover", x.g.name, err))
	}
	return x, nil
}

// close ends a running cutover, and the writes that one beyond its point of no return holds, for it may not have come
// to its fence: frontends that close would wait for them.
func (x *migration) close() error {
	x.mu.Lock()
	x.closed = true
	running, ended := x.running, x.ended
	x.mu.Unlock()
	if running != nil {
		running()
		<-ended
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.m != nil && x.m.State == migrate.Fenced {
		x.g.path.Fence(fmt.Errorf("the cutover of migration %s is beyond its point of no return", x.m.ID))
	}
	return nil
}

// begin claims the migration for a cutover.
func (x *migration) begin(ctx context.Context) (context.Context, *migrate.Migration, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch {
	case x.closed:
		return nil, nil, fmt.Errorf("%w: weir is stopping", api.ErrUnavailable)
	case x.running != nil:
		return nil, nil, fmt.Errorf("%w: a cutover is running", api.ErrConflict)
	case x.m.Active() && x.m.State != migrate.Fenced && x.g.reverter.Busy():
		return nil, nil, errReverting
	case !x.m.Active():
		return nil, nil, api.Advise(fmt.Errorf("%w: no migration is active", api.ErrConflict), "begin with: weir migrate start")
	}
	ctx, x.running = context.WithCancel(ctx)
	x.ended = make(chan struct{})
	m := *x.m
	if m.Clone != nil {
		c := *m.Clone
		m.Clone = &c
	}
	return ctx, &m, nil
}

// busy reports whether a cutover is running.
func (x *migration) busy() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.running != nil
}

// state is where the group's migration stands; empty when there never was one.
func (x *migration) state() migrate.State {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.m == nil {
		return ""
	}
	return x.m.State
}

// moved reports whether the group was cut over and nothing was decided since. A cutover that is going on beyond its point of no return
// counts, for an instant one runs for as long as its disks are filled; one that has stopped there needs somebody, and does not.
func (g *group) moved() bool {
	return errors.Is(g.parted.get(), errMoved) && (g.migration.busy() || g.migration.state() == migrate.Done)
}

// id is the ID of the group's latest migration; empty when there never was one.
func (x *migration) id() string {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.m == nil {
		return ""
	}
	return x.m.ID
}

// finish shows what became of a cutover.
func (x *migration) finish(m *migrate.Migration) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.m = m
	x.running()
	x.running = nil
	close(x.ended)
}

// migrationUp returns the migration of a group.
func (s *groupControl) migrationUp(group string) (*migration, error) {
	g, err := s.groups.find(group)
	if err != nil {
		return nil, err
	}
	return g.migration, nil
}

// Migration implements admin.Migrations.
func (s *groupControl) Migration(ctx context.Context, group string) (api.Migration, error) {
	x, err := s.migrationUp(group)
	if err != nil {
		return api.Migration{}, err
	}
	return x.describe(ctx)
}

// StartMigration implements admin.Migrations.
func (s *groupControl) StartMigration(ctx context.Context, group string, in api.MigrationStart) (api.Migration, error) {
	x, err := s.migrationUp(group)
	if err != nil {
		return api.Migration{}, err
	}
	done, err := s.groups.excludeMoves(x.g)
	if err != nil {
		return api.Migration{}, err
	}
	defer done()
	m := &migrate.Migration{ID: ident.NewUUID().String(), State: migrate.Following, Started: time.Now()}
	to := "a clone at "
	switch {
	case in.Instant && in.Handover:
		err = fmt.Errorf("%w: a migration is either instant or a handover", api.ErrInvalid)
	case in.Instant:
		if m.Clone, err = x.checkInstant(ctx, in); err == nil {
			m.Clone.Name = "cutover-" + m.ID[:8]
			to += m.Clone.Node
		}
	case in.Handover:
		m.Handover, to = true, "another gateway"
		if err = x.following(); err == nil && len(x.g.path.Volumes()) == 0 {
			err = fmt.Errorf("%w: the group has no volume", api.ErrConflict)
		}
	case in.Node != "" || len(in.Places) > 0:
		err = fmt.Errorf("%w: node and places are those of an instant cutover", api.ErrInvalid)
	default:
		m.Disks, err = x.check(ctx)
		to = fmt.Sprintf("%d disks", len(m.Disks))
	}
	if err != nil {
		return api.Migration{}, err
	}
	if err := x.start(m); err != nil {
		return api.Migration{}, err
	}
	x.g.event("info", "migration.started", fmt.Sprintf("group %s moves to %s", x.g.name, to))
	return x.describe(ctx)
}

func (x *migration) start(m *migrate.Migration) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.closed {
		return errStopping
	}
	if x.m.Active() {
		return api.Advise(fmt.Errorf("%w: migration %s is active", api.ErrConflict, x.m.ID), "see: weir migrate status")
	}
	if err := x.g.makeFolder(x.g.migrationFolder()); err != nil {
		return err
	}
	if err := x.store.Save(m); err != nil {
		return err
	}
	x.m = m
	return nil
}

// following returns why the group does not follow the cluster.
func (x *migration) following() error {
	if x.g.shipper == nil {
		return api.Advise(fmt.Errorf("%w: replication is off", api.ErrUnavailable), "start with --replication on")
	}
	if err := x.g.parted.get(); err != nil {
		return api.Advise(fmt.Errorf("%w: %w", api.ErrConflict, err), "%s", advicePart(x.g.name, err))
	}
	return x.g.stuck()
}

// check returns the disks that the group moves to, if each volume has one and all can follow.
func (x *migration) check(ctx context.Context) ([]migrate.Disk, error) {
	if err := x.following(); err != nil {
		return nil, err
	}
	all, err := x.g.disks(ctx)
	if err != nil {
		return nil, err
	}
	var out []migrate.Disk
	for _, v := range x.g.path.Volumes() {
		n := len(out)
		for _, d := range all {
			if d.VolumeID != v.ID().String() {
				continue
			}
			if d.State == "conflict" || d.State == "failed" {
				return nil, api.Advise(fmt.Errorf("%w: disk %s of volume %s is in state %s: %s", api.ErrConflict, d.Place, d.Volume, d.State, d.Error),
					"%s", cmp.Or(d.WayOut(), "look at its place and at the node that writes it"))
			}
			out = append(out, migrate.Disk{ID: d.ID, Volume: d.Volume, Kind: d.Kind, Place: d.Place, Node: d.Node})
		}
		if len(out) == n {
			return nil, api.Advise(fmt.Errorf("%w: volume %s has no disk to move to", api.ErrConflict, v.Name()),
				"give it one: weir disk add %s raw /path/to/disk.img", v.Name())
		}
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("%w: the group has no volume", api.ErrConflict)
	}
	return out, nil
}

// AbortMigration implements admin.Migrations.
func (s *groupControl) AbortMigration(ctx context.Context, group string) (api.Migration, error) {
	x, err := s.migrationUp(group)
	if err != nil {
		return api.Migration{}, err
	}
	if err := x.abort(); err != nil {
		return api.Migration{}, err
	}
	x.g.event("info", "migration.aborted", "the migration of group "+x.g.name+" was aborted; the disks go on following")
	out, err := x.describe(ctx)
	if err == nil && out.Clone != nil {
		err = x.unserve(&migrate.Clone{Name: out.Clone.Name, Node: out.Clone.Node})
	}
	return out, err
}

func (x *migration) abort() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch {
	case x.running != nil:
		return api.Advise(fmt.Errorf("%w: a cutover is running", api.ErrConflict), "interrupt it first")
	case !x.m.Active():
		return fmt.Errorf("%w: no migration is active", api.ErrConflict)
	case x.m.State == migrate.Fenced:
		return api.Advise(fmt.Errorf("%w: the cutover is beyond its point of no return", api.ErrConflict),
			"finish it: weir migrate cutover; the source can then take the group back with: weir group takeover")
	}
	m := *x.m
	m.State, m.Ended = migrate.Aborted, time.Now()
	if err := x.store.Save(&m); err != nil {
		return err
	}
	x.m = &m
	return nil
}

// takenBack ends a migration that is beyond its point of no return, because an operator decided about the group: its
// destination is given up, and the gateway may be written to again.
func (x *migration) takenBack(act string) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch {
	case x.running != nil:
		return fmt.Errorf("%w: a cutover is running", api.ErrConflict)
	case x.m == nil || x.m.State != migrate.Fenced:
		return nil
	}
	m := *x.m
	m.State, m.Ended, m.Error = migrate.Aborted, time.Now(), "an operator decided to "+act+" the group beyond the point of no return"
	if err := x.store.Save(&m); err != nil {
		return err
	}
	x.m = &m
	return nil
}

// Cutover implements admin.Migrations.
func (s *groupControl) Cutover(ctx context.Context, group string, report func(api.Progress)) (api.Migration, error) {
	x, err := s.migrationUp(group)
	if err != nil {
		return api.Migration{}, err
	}
	run, m, err := x.begin(ctx)
	if err != nil {
		return api.Migration{}, err
	}
	x.g.event("warning", "migration.cutover", "cutover of group "+x.g.name+" has begun")
	err = func() error {
		defer x.finish(m)
		defer x.g.path.Hurry(false)
		return migrate.Cutover(run, &cutover{x.g, m.Clone, m.Handover, report}, x.store, m, func(step migrate.Step) {
			report(api.Progress{What: string(step)})
		})
	}()
	if err != nil {
		x.g.event("error", "migration.cutover", fmt.Sprintf("cutover of group %s: %v", x.g.name, err))
		return api.Migration{}, cutoverError(m, err)
	}
	x.g.event("info", "migration.done", fmt.Sprintf("group %s was cut over at point %s, %.1f s after its writes began to wait", x.g.name, m.Point, m.Downtime))
	return x.describe(ctx)
}

// cutoverError says where a failed cutover has left the group.
func cutoverError(m *migrate.Migration, err error) error {
	if m.State == migrate.Fenced {
		return api.Advise(fmt.Errorf("cutover: %w", err), "the source is fenced; remove the cause and go on with: weir migrate cutover")
	}
	if errors.Is(err, migrate.ErrResume) {
		return api.Advise(fmt.Errorf("cutover: %w", err),
			"nothing was given away, but the source's applications may still be at rest: start them by hand; then remove the cause and try again")
	}
	return api.Advise(fmt.Errorf("cutover: %w", err), "nothing was given away and the source goes on; remove the cause and try again")
}

// describe shows the migration and what a cutover would wait for.
func (x *migration) describe(ctx context.Context) (api.Migration, error) {
	x.mu.Lock()
	m := x.m
	running := x.running != nil
	x.mu.Unlock()
	if m == nil {
		return api.Migration{}, api.Advise(fmt.Errorf("%w: the group has no migration", api.ErrNotFound), "begin one with: weir migrate start")
	}
	out := api.Migration{ID: m.ID, Group: x.g.name, State: string(m.State), Started: m.Started, Ended: m.Ended, Point: m.Point, Handover: m.Handover,
		Downtime: m.Downtime, Error: m.Error, Waiting: x.waiting()}
	if running {
		out.State = string(migrate.Cutting)
	}
	for _, r := range m.Steps {
		out.Steps = append(out.Steps, api.MigrationStep{Step: string(r.Step), Began: r.Began, Seconds: r.Seconds, Done: r.Done, Error: r.Error})
	}
	if m.Clone != nil {
		out.Clone = x.describeClone(ctx, m.Clone)
	}
	now, err := x.g.disks(ctx)
	if err != nil && !errors.Is(err, api.ErrUnavailable) {
		return out, err
	}
	for _, d := range m.Disks {
		disk := api.MigrationDisk{ID: d.ID, Volume: d.Volume, Kind: d.Kind, Place: d.Place, Node: d.Node}
		for _, n := range now {
			if n.ID == d.ID {
				disk.State, disk.Behind, disk.Point = n.State, n.Behind, n.Point
			}
		}
		out.Disks = append(out.Disks, disk)
	}
	if e := x.g.elsewhere(); e != nil && e.Holder == "" && x.g.moved() && !m.Handover {
		out.Protect = api.ProtectCommand(e.From, out)
	}
	if m.State == migrate.Following && !running && x.g.shipper != nil {
		out.Sync, out.Cutover = x.g.forecast.plans(m, out.Disks)
	}
	return out, nil
}

// waiting is what is not committed.
func (x *migration) waiting() api.MigrationLag {
	p := x.g.path.Pending()
	out := api.MigrationLag{Bytes: p.Bytes + p.ActiveBytes}
	if oldest := p.Oldest(); !oldest.IsZero() {
		out.Seconds = max(x.g.clock.Now().Sub(oldest).Seconds(), 0)
	}
	return out
}
