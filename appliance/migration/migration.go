package migration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/migration/migrate"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/shell"
)

// Migrator starts, shows, aborts and cuts over the migrations of a gateway's groups.
type Migrator struct {
	groups *group.Set
}

// New returns the service for the groups in a set.
func New(groups *group.Set) *Migrator {
	return &Migrator{groups: groups}
}

// migration is the state of a group's current or latest migration. It is safe for concurrent use.
type migration struct {
	g        *group.Group
	store    migrate.Store
	forecast *forecast

	mu    sync.Mutex                        // held while a change is stored
	m     *migrate.Migration                // nil if there never was one; replaced, never modified
	shown atomic.Pointer[migrate.Migration] // m, for the status, which must not wait for the disk

	heldHosts atomic.Pointer[[]api.AttachedHost] // attached when this process last held writes for a cutover
}

// Of returns the migration state of a started group.
func Of(g *group.Group) *migration { return group.OperationOf[*migration](g) }

// Resume attaches the migration state to a group that is being started.
func Resume(g *group.Group) error {
	x, err := openMigration(g, g.Home.MigrationDir())
	if err != nil {
		return err
	}
	x.shown.Store(x.current())
	g.SetCutoverDone(destinationOf(x.current()))
	g.SetMigrationClosed(x.state() == migrate.Done && x.current().Closed)
	g.Attach("migration", x)
	g.Gate.Watch(x.unfinished)
	g.WatchHolder(x.ID)
	return nil
}

// UpdateForecast adds the group's current progress to the estimate of its cutover time.
func UpdateForecast(g *group.Group) { Of(g).forecast.sample() }

// unfinished reports an active migration to the gate.
func (x *migration) unfinished() []gate.Op {
	switch x.state() {
	case migrate.Following, migrate.Cutting:
		return []gate.Op{{Kind: gate.ActiveMigration}}
	case migrate.Fenced:
		return []gate.Op{{Kind: gate.StoppedCutover}, {Kind: gate.ActiveMigration}}
	}
	return nil
}

// Describe implements group.Operation.
func (x *migration) Describe(out *api.Group) {
	if x.g.CutoverRunning() {
		out.Migration = string(migrate.Cutting)
	} else if m := x.shown.Load(); m != nil {
		out.Migration = string(m.State)
	}
}

// Stop implements group.Operation. A cutover that was interrupted after its point of no return may
// not have fenced the group yet. stop fails the writes that it holds, because closing the frontends
// would wait for them.
func (x *migration) Stop() error {
	if m := x.current(); m != nil && m.State == migrate.Fenced {
		x.g.Path.Fence(fmt.Errorf("the cutover of migration %s is past its point of no return", m.ID))
	}
	return nil
}

// begin starts a cutover. It returns a copy of the migration for the cutover to modify, and end,
// which publishes that copy.
func (x *migration) begin(ctx context.Context) (_ context.Context, _ *migrate.Migration, end func(), err error) {
	inactive := api.WithAdvice(fmt.Errorf("%w: no migration is active", api.ErrConflict),
		api.Step("start one with", "weir migrate start "+shell.Word(x.g.Name)))
	if !x.current().Active() {
		return nil, nil, nil, inactive
	}

	ctx, leave, err := x.g.Gate.Begin(ctx, gate.Op{Kind: gate.Cutover})
	if err != nil {
		return nil, nil, nil, err
	}

	m := *x.current()
	if !m.Active() { // it has ended since the check above
		leave()
		return nil, nil, nil, inactive
	}

	if m.Clone != nil {
		c := *m.Clone
		m.Clone = &c
	}

	if m.State != migrate.Fenced {
		m.DropVolumes(func(name string) bool { return group.VolumeIn(x.g.Path, name) == nil })
	}

	return ctx, &m, func() {
		x.mu.Lock()
		x.setLocked(&m)
		x.mu.Unlock()
		leave()
	}, nil
}

func (x *migration) current() *migrate.Migration {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.m
}

func (x *migration) setLocked(m *migrate.Migration) {
	x.m = m
	x.shown.Store(m)
	x.g.SetCutoverDone(destinationOf(m))
	x.g.SetMigrationClosed(m.Closed)
}

// destinationOf returns nil unless m has finished its cutover.
func destinationOf(m *migrate.Migration) *group.Destination {
	switch {
	case m == nil || m.State != migrate.Done:
		return nil
	case m.Clone != nil:
		return &group.Destination{Node: m.Clone.Node}
	case len(m.Disks) > 0:
		return &group.Destination{Node: m.Disks[0].Node}
	}
	return &group.Destination{Handover: m.Handover}
}

// state returns the state of the latest migration, or "" if there never was one.
func (x *migration) state() migrate.State {
	if m := x.current(); m != nil {
		return m.State
	}
	return ""
}

// openMigration loads the state that an earlier process left. A cutover that was interrupted before
// its point of no return is rolled back, because writes are no longer held. After that point, the
// source stays fenced.
func openMigration(g *group.Group, dir string) (*migration, error) {
	x := &migration{g: g, store: migrate.NewStore(g.Proc.Files, dir), forecast: newForecast(g)}
	var err error
	if x.m, err = x.store.Load(g.Home.ReportRepair); err != nil || x.m == nil {
		return x, err
	}

	switch x.m.State {
	case migrate.Cutting:
		there, err := daemon.Exists(g.Hooks.Path(group.HookResume))
		if err == nil && there {
			err = g.Hooks.MarkPending(group.HookResume)
		}
		if err != nil {
			return x, err
		}
		x.m.State, x.m.Error = migrate.Following, "the process ended during the cutover, so the cutover was rolled back"
		return x, x.store.Save(x.m)
	case migrate.Fenced:
		err := fmt.Errorf("%w: migration %s is past its point of no return, and is not finished", group.ErrMoved, x.m.ID)
		g.Diverge(err)
		g.Event("error", "migration.fenced", api.Step(fmt.Sprintf("group %s is read-only: %v; continue with", g.Name, err), "weir migrate cutover "+shell.Word(g.Name)))
	}

	return x, nil
}

// ID returns the ID of the group's latest migration, or "" if there never was one.
func (x *migration) ID() string {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.m == nil {
		return ""
	}
	return x.m.ID
}

// find returns the migration of a group.
func (s *Migrator) find(group string) (*migration, error) {
	g, err := s.groups.Find(group)
	if err != nil {
		return nil, err
	}
	return Of(g), nil
}

// Migration implements admin.Migrations.
func (s *Migrator) Migration(ctx context.Context, group string) (api.Migration, error) {
	if !s.groups.Proc.HasGateway() {
		return atDestination(ctx, s.groups, group)
	}
	x, err := s.find(group)
	if err != nil {
		return api.Migration{}, err
	}
	return x.show(ctx)
}

// StartMigration implements admin.Migrations.
func (s *Migrator) StartMigration(ctx context.Context, group string, in api.MigrationStart) (api.Migration, error) {
	x, err := s.find(group)
	if err != nil {
		return api.Migration{}, err
	}

	ctx, done, err := x.g.Gate.Begin(ctx, gate.Op{Kind: gate.StartMigration})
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
			m.Clone.Name = api.CutoverClonePrefix + m.ID[:8]
			to += m.Clone.Node
		}
	case in.Handover:
		m.Handover, to = true, "another gateway"
		if err = x.g.CheckReplicating(); err == nil && len(x.g.Path.Volumes()) == 0 {
			err = fmt.Errorf("%w: the group has no volume", api.ErrConflict)
		}
	case in.Node != "" || len(in.Places) > 0:
		err = fmt.Errorf("%w: a node and paths can be given only for an instant cutover", api.ErrInvalid)
	default:
		m.Disks, err = x.check(ctx)
		to = english.Plural(len(m.Disks), "disk", "")
	}

	if err != nil {
		return api.Migration{}, err
	}
	if err := x.start(m); err != nil {
		return api.Migration{}, err
	}

	x.g.Event("info", "migration.started", fmt.Sprintf("group %s is being migrated to %s", x.g.Name, to))
	return x.show(ctx)
}

func (x *migration) start(m *migrate.Migration) error {
	x.mu.Lock()
	defer x.mu.Unlock()

	if err := x.g.Shared.MakeDir(x.g.Home.MigrationDir()); err != nil {
		return err
	}
	if err := x.store.Save(m); err != nil {
		return err
	}
	x.setLocked(m)
	return nil
}

// check returns the destination disks, after checking that each volume has one and that none has
// failed or is in conflict.
func (x *migration) check(ctx context.Context) ([]migrate.Disk, error) {
	if err := x.g.CheckReplicating(); err != nil {
		return nil, err
	}

	all, err := x.g.Disks.List(ctx)
	if err != nil {
		return nil, err
	}

	var out []migrate.Disk
	for _, v := range x.g.Path.Volumes() {
		n := len(out)

		for _, d := range all {
			if d.VolumeID != v.ID().String() {
				continue
			}
			if d.State == "conflict" || d.State == "failed" {
				return nil, api.Advise(fmt.Errorf("%w: disk %s of volume %s is in state %s: %s", api.ErrConflict, d.Place, d.Volume, d.State, d.Error),
					"%s", cmp.Or(d.WayOut(), "check its path, and the node that writes it"))
			}
			out = append(out, migrate.Disk{ID: d.ID, Volume: d.Volume, Kind: d.Kind, Place: d.Place, Node: d.Node})
		}

		if len(out) == n {
			return nil, api.WithAdvice(fmt.Errorf("%w: volume %s has no standby disk to move to", api.ErrConflict, v.Name()),
				api.Step("add one", "weir disk add "+shell.Word(v.Name())+" raw /path/to/disk.img"))
		}
	}

	if len(out) == 0 {
		return nil, fmt.Errorf("%w: the group has no volume", api.ErrConflict)
	}
	return out, nil
}

// AbortMigration implements admin.Migrations.
func (s *Migrator) AbortMigration(ctx context.Context, group string) (api.Migration, error) {
	x, err := s.find(group)
	if err != nil {
		return api.Migration{}, err
	}
	if err := x.abort(ctx); err != nil {
		return api.Migration{}, err
	}

	x.g.Event("info", "migration.aborted", "the migration of group "+x.g.Name+" was aborted; its standby disks are still updated")
	out, err := x.show(ctx)
	if err == nil && out.Clone != nil {
		err = x.unserve(&migrate.Clone{Name: out.Clone.Name, Node: out.Clone.Node})
	}
	return out, err
}

func (x *migration) abort(ctx context.Context) error {
	_, end, err := x.g.Gate.Begin(ctx, gate.Op{Kind: gate.AbortMigration})
	if err != nil {
		return err
	}
	defer end()

	x.mu.Lock()
	defer x.mu.Unlock()

	if !x.m.Active() {
		return fmt.Errorf("%w: no migration is active", api.ErrConflict)
	}

	m := *x.m
	m.State, m.Ended = migrate.Aborted, time.Now()
	if err := x.store.Save(&m); err != nil {
		return err
	}

	x.setLocked(&m)
	return nil
}

// AbortForDecision aborts a migration that is past its point of no return, because an operator has
// decided to take the group back. The destination is abandoned, and the gateway may become writable
// again.
func (x *migration) AbortForDecision(act string) error {
	x.mu.Lock()
	defer x.mu.Unlock()

	if x.m == nil || x.m.State != migrate.Fenced {
		return nil
	}

	m := *x.m
	m.State, m.Ended, m.Error = migrate.Aborted, time.Now(), "an operator decided to "+act+" the group beyond the point of no return"
	if err := x.store.Save(&m); err != nil {
		return err
	}

	x.setLocked(&m)
	return nil
}

// Cutover implements admin.Migrations. If the group is still fenced by a finished cutover, it
// returns the result of that one, because a script repeats a command whose answer it has lost.
func (s *Migrator) Cutover(ctx context.Context, group string, report func(api.Progress)) (api.Migration, error) {
	x, err := s.find(group)
	if err != nil {
		return api.Migration{}, err
	}

	awaited, err := x.g.Gate.Supersede(ctx, gate.Op{Kind: gate.Cutover})
	if err != nil {
		return api.Migration{}, err
	}
	if x.state() == migrate.Done && (awaited || x.g.Moved()) {
		return x.show(ctx)
	}
	if err := x.cutOver(ctx, func(c *cutover) migrate.System { return c }, report); err != nil {
		return api.Migration{}, err
	}

	x.g.Cluster.SendReport(ctx) // the advice continues at a node, which must know that the group has moved
	return x.show(ctx)
}

// cutOver runs the cutover. wrap may replace some of its steps.
func (x *migration) cutOver(ctx context.Context, wrap func(*cutover) migrate.System, report func(api.Progress)) error {
	run, m, end, err := x.begin(ctx)
	if err != nil {
		return err
	}

	x.g.Event("warning", "migration.cutover", "cutover of group "+x.g.Name+" has started")

	err = func() error {
		defer end()
		defer x.g.Path.SetHardThrottle(false)
		return migrate.Cutover(run, wrap(NewCutover(x.g, m, report)), x.store, m, func(step migrate.Step) {
			if step == migrate.Commit { // the first step with writes held
				hosts := x.g.Hosts()
				x.heldHosts.Store(&hosts)
			}
			report(api.Progress{What: string(step)})
		})
	}()
	if err != nil {
		x.g.Event("error", "migration.cutover", fmt.Sprintf("cutover of group %s: %v", x.g.Name, err))
		return cutoverError(x.g.Name, m, err)
	}

	x.g.Event("info", "migration.done", fmt.Sprintf("group %s was cut over, %.1f s after its writes were first held", x.g.Name, m.Downtime))
	if hosts := x.hosts(m); len(hosts) > 0 {
		x.g.Event("warning", "migration.attached", api.DescribeHosts(hosts)+". Data that a host had only in its cache is not at the destination")
	}
	return nil
}

// hosts returns the hosts whose cached data the cutover of m does not move. After the fence, the
// current sessions do not show them, because a host may detach at its first write error.
func (x *migration) hosts(m *migrate.Migration) []api.AttachedHost {
	fenced := m.State == migrate.Fenced || m.State == migrate.Done
	if held := x.heldHosts.Load(); held != nil && fenced {
		return *held
	}
	return x.g.Hosts()
}

// cutoverError adds to the error of a cutover the state in which it left the group.
func cutoverError(group string, m *migrate.Migration, err error) error {
	next := cmp.Or(api.ProblemOf(err).Action, "remove the cause and try again")
	err = fmt.Errorf("cutover: %w", err)
	switch {
	case m.State == migrate.Fenced:
		return api.WithAdvice(err,
			api.Step("the source is fenced; remove the cause and finish with", "weir migrate cutover "+shell.Word(group)),
			api.Step("or, if no machine has started at the destination, take the group back with", "weir group takeover "+shell.Word(group)))
	case errors.Is(err, migrate.ErrResume):
		return api.Advise(err, "the cutover was rolled back, but applications on the source may still be stopped; start them, then %s", next)
	}
	return api.Advise(err, "the cutover was rolled back and the source keeps running; %s", next)
}

// show describes the migration, and what a cutover would have to wait for.
func (x *migration) show(ctx context.Context) (api.Migration, error) {
	running, m := x.g.CutoverRunning(), x.current()
	if m == nil {
		return api.Migration{}, api.WithAdvice(fmt.Errorf("%w: the group has no migration", api.ErrNotFound),
			api.Step("start one with", "weir migrate start "+shell.Word(x.g.Name)))
	}

	out := api.Migration{
		ID:       m.ID,
		Group:    x.g.Name,
		State:    string(m.State),
		Started:  m.Started,
		Ended:    m.Ended,
		Point:    m.Point,
		Handover: m.Handover,
		Downtime: m.Downtime,
		Error:    m.Error,
		Waiting:  x.waiting(),
		Hosts:    x.hosts(m),
		Closed:   m.Closed,
	}

	if running {
		out.State = string(migrate.Cutting)
	}

	for _, r := range m.Steps {
		out.Steps = append(out.Steps, api.MigrationStep{
			Step:    string(r.Step),
			Began:   r.Began,
			Seconds: r.Seconds,
			Done:    r.Done,
			Error:   r.Error,
		})
	}

	if m.Clone != nil {
		out.Clone = x.describeClone(ctx, m.Clone)
	}

	now, err := x.g.Disks.List(ctx)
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

	if m.State == migrate.Done && x.g.Moved() {
		out.Elsewhere = x.g.DescribeRelocation()
	}
	if e := out.Elsewhere; e != nil && e.Holder == "" && !m.Handover {
		out.Protect = api.ProtectCommand(e.From, out)
		out.Return = e.ReturnCommand()
	}

	if m.State == migrate.Following && !running && x.g.Shipper != nil {
		out.Sync, out.Cutover = x.forecast.plans(m, out.Disks)
	}
	return out, nil
}

// waiting returns the size and age of the uncommitted writes.
func (x *migration) waiting() api.MigrationLag {
	p := x.g.Path.Pending()
	out := api.MigrationLag{Bytes: p.Bytes + p.ActiveBytes, ExpectedBytes: p.Expected}
	if oldest := p.Oldest(); !oldest.IsZero() {
		out.Seconds = max(x.g.Proc.Clock.Now().Sub(oldest).Seconds(), 0)
	}
	return out
}
