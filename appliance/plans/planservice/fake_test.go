package planservice

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/admin"
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/plans/planrun"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// fakeSite is everything around a Service at node p1. The plan shop has the groups gw/db and
// gw/web. Each has one volume with a standby disk, and the points 10 ("good") and 20. The gateway
// is gone. No worker runs unless a test starts one.
type fakeSite struct {
	t       *testing.T
	service *Service
	db, web *rpc.GroupStatus

	down         error
	state        *meta.State
	beforeChange func() // runs once, before the next change of a document
	groups       []*rpc.GroupStatus
	points       []*rpc.PointInfo
	disks        []api.Disk
	clones       []api.Clone
	failedOver   []api.Failover
	failoverErr  error
	readErr      error
	chosenErr    error  // of a failover to chosen points
	broken       string // ID of a group that makes every failover with it fail
	space        reserve.Space
	lost         api.VolumeRanges
	hostProblems []string
	off          []string // IDs of the groups whose domains are off
	nodes        []*rpc.NodeStatus
	hosts        []*rpc.HostRecord

	mu   sync.Mutex
	pins []*rpc.Pin
}

const shopFile = "name: shop\non: kvm1\ndrill: {at: \"02:00\"}\nsteps:\n  - - {group: gw/db}\n  - - {group: gw/web}\n"

// scenario runs a subtest with a new site and a simulated clock.
func scenario(t *testing.T, name string, test func(*fakeSite)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s, dir := &fakeSite{t: t, state: meta.New()}, t.TempDir()
			proc := &daemon.Process{
				Role:     api.RoleProvider,
				CertName: "p1",
				Log:      slog.New(slog.DiscardHandler),
				EventLog: admin.NewEventLog(),
				Config:   config.Config{Data: dir, Hypervisors: map[string]config.Hypervisor{"kvm1": {Libvirt: "qemu:///session?socket=" + filepath.Join(dir, "none")}}},
			}

			proc.SetPhase(api.HealthOK)
			proc.SetAddresses(func(a *api.Addresses) { a.NBDListeners = "listening" })
			s.service = New(proc, s, s, s, s, gate.New(""))
			s.service.hypervisors, s.service.space = s, func(string) reserve.Space { return s.space }
			s.db, s.web = s.addGroup("db"), s.addGroup("web")
			s.must(s.set("shop", shopFile))
			test(s)
		})
	})
}

func (s *fakeSite) addGroup(name string) *rpc.GroupStatus {
	id := ident.NewUUID()
	g := &rpc.GroupStatus{
		Group:       id[:],
		Name:        name,
		GatewayName: "gw",
		Term:        1,
		Contact:     &rpc.Contact{State: api.GatewaySilent},
		Volumes:     []*rpc.VolumeState{{Volume: id[:], Name: name, Size: 1 << 20}},
	}

	for i, name := range []string{"good", ""} {
		end := 10 * uint64(i+1)
		g.Head, g.HeadTime = &rpc.Point{
			Group:    id[:],
			Timeline: id[:],
			End:      end,
			Digest:   bytes.Repeat([]byte{byte(end)}, 32),
		}, int64(end)*1e9

		s.points = append(s.points, &rpc.PointInfo{
			Point:   g.Head,
			Number:  end,
			Name:    name,
			Time:    g.HeadTime,
			Volumes: g.Volumes,
		})
	}

	s.disks = append(s.disks, api.Disk{
		ID:       name,
		Volume:   name,
		VolumeID: id.String(),
		GroupID:  id.String(),
		Kind:     "raw",
		Place:    "/standby/" + name,
		Node:     "p1",
		State:    "clean",
		Point:    describe.RPCPoint(g.Head),
	})

	s.groups = append(s.groups, g)
	return g
}

func (s *fakeSite) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// refuses checks that request fails with the text, and changes no record and no group.
func (s *fakeSite) refuses(text string, request func() error) {
	s.t.Helper()
	version, fenced := s.state.Plans.Version(), len(s.failedOver)
	if err := request(); err == nil || !strings.Contains(err.Error(), text) || s.state.Plans.Version() != version || len(s.failedOver) != fenced {
		s.t.Fatalf("%v after %d changes; want %q after none", err, s.state.Plans.Version()-version, text)
	}
}

// submit makes a request, and returns nil as soon as that waits for its run.
func (s *fakeSite) submit(request func(context.Context, func(api.Progress)) (api.Run, error)) error {
	ctx, cancel := context.WithCancel(s.t.Context())
	defer cancel()
	if _, err := request(ctx, func(api.Progress) { cancel() }); ctx.Err() == nil {
		return err
	}
	return nil
}

func (s *fakeSite) set(name, source string) error {
	_, err := s.service.SetPlan(s.t.Context(), name, api.PlanSet{Source: source})
	return err
}

func (s *fakeSite) failover() error { return s.failoverWith(api.PlanFailoverRequest{}) }

func (s *fakeSite) failoverWith(in api.PlanFailoverRequest) error {
	in.Plan = "shop"
	return s.submit(func(ctx context.Context, report func(api.Progress)) (api.Run, error) {
		return s.service.FailoverPlan(ctx, in, report)
	})
}

func (s *fakeSite) drill() error { return s.drillWith(api.DrillRequest{}) }

func (s *fakeSite) drillWith(in api.DrillRequest) error {
	in.Plan = cmp.Or(in.Plan, "shop")
	return s.submit(func(ctx context.Context, report func(api.Progress)) (api.Run, error) {
		return s.service.Drill(ctx, in, report)
	})
}

func (s *fakeSite) stop() error {
	return s.submit(func(ctx context.Context, report func(api.Progress)) (api.Run, error) {
		return s.service.StopRun(ctx, "shop", false, report)
	})
}

func (s *fakeSite) plan() *plan {
	p, err := s.service.store.get(s.t.Context(), "shop")
	s.must(err)
	return p
}

// worker returns a worker for the newest run.
func (s *fakeSite) worker() *worker {
	r := s.plan().runs[0]
	s.service.workers.byID = map[string]*workerState{r.ID: {}}
	return &worker{Service: s.service, record: r}
}

// begin executes the newest run up to its first machine.
func (s *fakeSite) begin() *worker {
	s.t.Helper()
	w := s.worker()
	s.must(w.begin(s.t.Context()))
	return w
}

// finish executes the newest run as if all machines had the result.
func (s *fakeSite) finish(result string) {
	w := s.begin()
	run := w.record.Run
	run.State, run.Result = api.RunCleaning, result

	for i := range run.Machines {
		if m := &run.Machines[i]; m.Result == "" && m.Off {
			m.Phase, m.Result, m.Domain = api.MachineDone, api.ResultDefined, m.Group
		} else if m.Result == "" {
			m.Phase, m.Result, m.Domain, m.Started = api.MachineDone, result, m.Group, time.Now()
		}
	}

	s.must(w.Save(s.t.Context(), run))
	run.State = api.RunDone
	s.must(w.Save(s.t.Context(), run))
}

// prepare returns the disks of gw/db in the newest run.
func (s *fakeSite) prepare() (planrun.Prepared, error) {
	w := s.worker()
	return w.Prepare(s.t.Context(), w.record.Run, w.record.Machines[0])
}

func (s *fakeSite) prepareErr() error {
	_, err := s.prepare()
	return err
}

func (s *fakeSite) fence(g *rpc.GroupStatus, p *rpc.Point) {
	nobody := chain.FailedOver(ident.GroupID{UUID: ident.UUID(g.Group)})
	g.Gateway, g.Term = nobody[:], g.Term+1
	if g.Machine != nil {
		g.Machine.Live = &rpc.MachinePlace{Node: "p1", Term: g.Term}
	}
	s.failedOver = append(s.failedOver, api.Failover{
		ID:    describe.UUID(g.Group),
		State: api.FailoverDone,
		Point: describe.RPCPoint(p),
	})
}

func (s *fakeSite) LocalPlans() meta.Plans { return s.state.Plans }

func (s *fakeSite) AwaitPlans(ctx context.Context, version uint64) (meta.Plans, error) {
	if s.state.Plans.Version() < version {
		<-ctx.Done()
	}
	return s.state.Plans, ctx.Err()
}

func (s *fakeSite) ChangePlans(_ context.Context, changes []*rpc.DocumentChange) (uint64, error) {
	if hook := s.beforeChange; hook != nil && len(changes) > 0 {
		s.beforeChange = nil
		hook()
	}
	err := commitChanges(s.state, changes)
	return s.state.Plans.Version(), err
}

func (s *fakeSite) Up() error                                        { return s.down }
func (s *fakeSite) Status(context.Context) (*rpc.StatusReply, error) { return s.CachedStatus(), nil }
func (s *fakeSite) CachedStatus() *rpc.StatusReply {
	return proto.CloneOf(&rpc.StatusReply{Groups: s.groups, Nodes: s.nodes, Hosts: s.hosts})
}
func (s *fakeSite) Disks(context.Context) ([]api.Disk, error) { return s.disks, nil }

func (s *fakeSite) newest(group ident.GroupID, matches func(*rpc.PointInfo) bool) (*rpc.PointInfo, error) {
	for _, p := range slices.Backward(s.points) {
		if bytes.Equal(p.Point.Group, group.UUID[:]) && matches(p) {
			return p, nil
		}
	}
	return nil, fmt.Errorf("%w: no such point", api.ErrNotFound)
}

func (s *fakeSite) FindPoint(_ context.Context, group ident.GroupID, name string) (*rpc.PointInfo, error) {
	return s.newest(group, func(p *rpc.PointInfo) bool {
		return p.Name == name || fmt.Sprint(p.Point.End) == name || cluster.ExactLabel(p.Point) == name
	})
}

func (s *fakeSite) PointAt(_ context.Context, group ident.GroupID, q cluster.TimeQuery) (cluster.Selected, error) {
	p, err := s.newest(group, func(p *rpc.PointInfo) bool { return p.Time <= q.Time.UnixNano() })
	return cluster.Selected{Point: p}, err
}

func (s *fakeSite) Pins(context.Context) ([]*rpc.Pin, error) { return slices.Clone(s.pins), nil }

func (s *fakeSite) AddPin(_ context.Context, pin *rpc.Pin) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	pin.Owner = "node/p1"
	if !slices.ContainsFunc(s.pins, func(p *rpc.Pin) bool { return bytes.Equal(p.Id, pin.Id) }) {
		s.pins = append(s.pins, pin)
	}
	return nil
}

func (s *fakeSite) RemovePin(_ context.Context, id ident.UUID) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pins = slices.DeleteFunc(s.pins, func(p *rpc.Pin) bool { return bytes.Equal(p.Id, id[:]) })
	return nil
}

func (s *fakeSite) Clones(context.Context) ([]api.Clone, error) { return s.clones, nil }

func (s *fakeSite) CreateClone(_ context.Context, in api.CloneCreate) (api.Clone, error) {
	c := api.Clone{Name: in.Name, Volumes: []api.CloneVolume{{Volume: "db", Attach: api.Attach{NBD: "db@" + in.Name}}}}
	s.clones = append(s.clones, c)
	return c, nil
}

func (s *fakeSite) DeleteClone(_ context.Context, name string, _ bool) error {
	s.clones = slices.DeleteFunc(s.clones, func(c api.Clone) bool { return c.Name == name })
	return nil
}

func (s *fakeSite) Failovers(context.Context) ([]api.Failover, error) { return s.failedOver, nil }

func (s *fakeSite) FailoverGroups(ctx context.Context, in api.FailoverGroupsRequest, _ func(api.Progress)) (list []api.Failover, _ error) {
	if slices.Contains(in.Groups, s.broken) {
		return nil, errInjected
	}
	if len(in.Points) > 0 && s.chosenErr != nil {
		return nil, s.chosenErr
	}

	for _, g := range s.groups {
		f := api.Failover{ID: describe.UUID(g.Group), Contact: g.Contact.State}
		if in.Serve {
			f.Served = &api.Served{Gateway: "gw2"}
		}
		if s.failoverErr != nil || !slices.Contains(in.Groups, f.ID) || describe.FailedOver(g) {
			continue
		}

		p, err := s.FindPoint(ctx, ident.GroupID{UUID: ident.UUID(g.Group)}, cmp.Or(in.Points[f.ID], "20"))
		switch list = append(list, f); {
		case err != nil:
			return nil, err
		case in.DryRun:
		case f.NeedsForce() && !in.Force:
			return nil, api.ErrConflict
		default:
			s.fence(g, p.Point)
		}
	}

	return list, s.failoverErr
}

func (s *fakeSite) ReadPart(*rpc.PointInfo, string) ([]byte, error) { return nil, api.ErrInvalid }

func (s *fakeSite) At(context.Context, *rpc.PointInfo) (api.Machine, error) {
	return api.Machine{}, nil
}

func (s *fakeSite) Check(context.Context, api.RecoveryPlan, map[string]api.MachineDefinition) api.Readiness {
	return api.Readiness{Problems: s.hostProblems}
}

func (s *fakeSite) CheckNetworks(context.Context, api.RecoveryPlan, map[string]api.MachineDefinition) []string {
	return s.hostProblems
}

func (s *fakeSite) LostRanges(context.Context, *rpc.PointInfo) (api.VolumeRanges, error) {
	return s.lost, nil
}

func (s *fakeSite) NotRunning(context.Context, api.Run) []string { return s.off }

func (s *fakeSite) ChangeMachine(_ context.Context, group ident.GroupID, change func(*rpc.MachineRecord) error) (*rpc.MachineRecord, error) {
	m := s.groups[slices.IndexFunc(s.groups, func(g *rpc.GroupStatus) bool { return bytes.Equal(g.Group, group.UUID[:]) })].Machine
	return m, change(m)
}

func (s *fakeSite) FenceToServe(ctx context.Context, in api.FailoverGroupsRequest, report func(api.Progress)) ([]api.Failover, error) {
	return s.FailoverGroups(ctx, in, report)
}

func (s *fakeSite) ServeMoved(context.Context, api.FailoverGroupsRequest, func(api.Progress)) ([]api.Failover, error) {
	return nil, api.ErrUnsupported
}

func (s *fakeSite) ReadSample(context.Context, *rpc.PointInfo, string) (int64, error) {
	return 0, s.readErr
}

func (s *fakeSite) GroupsAt(context.Context, string) ([]string, []api.AttachedHost, error) {
	return nil, nil, nil
}
