package failover

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"maps"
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
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/replicate/rpc"
)

// fakeSite is the Cluster and the Clones of a Coordinator at node p1. Its group gw/shop has the
// volumes db and log with a standby disk each, and the points 10 ("good"), 20 and 30. The gateway
// is gone.
type fakeSite struct {
	*Coordinator
	Gateways // nil, because package tests/serve has real ones

	t    *testing.T
	dir  string // of the disks
	shop *rpc.GroupStatus

	mu                       sync.Mutex
	down                     error
	leader                   string
	groups                   []*rpc.GroupStatus
	points                   []*rpc.PointInfo
	disks                    []api.Disk
	left                     map[ident.VolumeID]disk.Left
	served                   map[string]*api.MigrationClone
	filling                  map[string]func() error
	host                     string // has attached every clone
	lostAtPoints, lostInFill api.VolumeRanges
	tooOld                   bool // the cluster keeps no records of machines
	noNBD                    bool
	listings                 int                     // counts the groups and disks in all replies
	changes                  []string                // the calls that have changed something, such as "fence shop"
	before                   map[string]func() error // by call; runs once, with mu held, and its error fails the call
}

// scenario runs a subtest with a new site and a simulated clock.
func scenario(t *testing.T, name string, test func(*fakeSite)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := &fakeSite{
				t:       t,
				dir:     t.TempDir(),
				leader:  "p1",
				served:  map[string]*api.MigrationClone{},
				filling: map[string]func() error{},
				before:  map[string]func() error{},
			}

			s.Coordinator = New(&daemon.Process{
				Role:     api.RoleProvider,
				CertName: "p1",
				Config:   config.Config{Data: t.TempDir()},
				Log:      slog.New(slog.DiscardHandler),
				EventLog: admin.NewEventLog(),
			}, s, s, nil, gate.New(""))

			s.space = func(string) reserve.Space { return reserve.Space{} }
			s.shop = s.addGroup("shop", "db", "log")
			test(s)
		})
	})
}

func idOf(name string) []byte {
	sum := sha256.Sum256([]byte(name))
	return sum[:16]
}

func (s *fakeSite) addGroup(name string, volumes ...string) *rpc.GroupStatus {
	g := &rpc.GroupStatus{
		Group:       idOf(name),
		Name:        name,
		GatewayName: "gw",
		Gateway:     idOf("gw"),
		Term:        1,
		Contact:     &rpc.Contact{State: api.GatewaySilent},
	}

	for _, v := range volumes {
		g.Volumes = append(g.Volumes, &rpc.VolumeState{Volume: idOf(name + v), Name: v, Size: 1 << 20})
	}

	s.commit(g).Name = "good"
	s.commit(g)
	s.commit(g)

	for _, v := range volumes {
		s.attach(g, idOf(name+v), v, filepath.Join(s.dir, v))
	}

	s.groups = append(s.groups, g)
	return g
}

// commit adds a point, whose time is its end in seconds. The standby disks stay behind.
func (s *fakeSite) commit(g *rpc.GroupStatus) *rpc.PointInfo {
	end := g.GetHead().GetEnd() + 10
	g.Head, g.HeadTime = &rpc.Point{
		Group:    g.Group,
		Timeline: g.Group,
		End:      end,
		Digest:   bytes.Repeat([]byte{byte(end)}, 32),
	}, int64(end)*1e9
	p := &rpc.PointInfo{Point: g.Head, Number: end / 10, Time: g.HeadTime, Volumes: g.Volumes}
	s.points = append(s.points, p)
	return p
}

func (s *fakeSite) attach(g *rpc.GroupStatus, volume []byte, name, place string) {
	s.disks = append(s.disks, api.Disk{
		ID:       g.Name + place,
		Volume:   name,
		VolumeID: describe.UUID(volume),
		GroupID:  describe.UUID(g.Group),
		Kind:     "raw",
		Place:    place,
		Node:     "p1",
		State:    "clean",
		Point:    describe.RPCPoint(g.Head),
	})
}

// takeBack gives gw/shop to a gateway again.
func (s *fakeSite) takeBack() { s.shop.Gateway, s.shop.Term = idOf("new"), s.shop.Term+1 }

// at runs change just before the named call.
func (s *fakeSite) at(call string, change func()) {
	s.before[call] = func() error { change(); return nil }
}

// fail makes the named call fail once.
func (s *fakeSite) fail(call string, err error) { s.before[call] = func() error { return err } }

func (s *fakeSite) enter(call string) error {
	hook := s.before[call]
	if hook == nil {
		return nil
	}
	delete(s.before, call)
	return hook()
}

func (s *fakeSite) lock() (unlock func()) {
	s.mu.Lock()
	return s.mu.Unlock
}

type request = api.FailoverGroupsRequest

// try fails gw/shop over, unless the request names groups.
func (s *fakeSite) try(in request) ([]api.Failover, error) {
	if in.Groups == nil {
		in.Groups = []string{"gw/shop"}
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	return s.FailoverGroups(ctx, in, func(api.Progress) {})
}

// succeeds checks that the request is done with exactly the given changes, if any are given.
func (s *fakeSite) succeeds(in request, changes ...string) api.Failover {
	s.t.Helper()
	s.changes = nil
	list, err := s.try(in)
	if err != nil || list[0].State != api.FailoverDone || changes != nil && !slices.Equal(s.changes, changes) {
		s.t.Fatalf("%+v, %v after %q; want %q", list, err, s.changes, changes)
	}
	return list[0]
}

// refuses checks that the request fails with the text, after exactly the given changes.
func (s *fakeSite) refuses(in request, text string, changes ...string) {
	s.t.Helper()
	s.changes = nil
	if _, err := s.try(in); err == nil || !strings.Contains(err.Error(), text) || !slices.Equal(s.changes, changes) {
		s.t.Fatalf("%v after %q; want %q after %q", err, s.changes, text, changes)
	}
}

// listed returns the failover of gw/shop.
func (s *fakeSite) listed() api.Failover {
	s.t.Helper()
	list, err := s.Failovers(s.t.Context())
	s.must(err)
	return list[slices.IndexFunc(list, func(f api.Failover) bool { return f.Name == "gw/shop" })]
}

func (s *fakeSite) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *fakeSite) Up() error { return s.down }

func (s *fakeSite) Status(_ context.Context, only []byte) (*rpc.StatusReply, error) {
	defer s.lock()()
	err := s.enter("status")
	groups := slices.DeleteFunc(slices.Clone(s.groups), func(g *rpc.GroupStatus) bool { return only != nil && !bytes.Equal(g.Group, only) })
	s.listings += len(groups)
	return proto.CloneOf(&rpc.StatusReply{Leader: s.leader, Groups: groups}), err
}

func (s *fakeSite) groupOf(id []byte) *rpc.GroupStatus {
	return s.groups[slices.IndexFunc(s.groups, func(g *rpc.GroupStatus) bool { return bytes.Equal(g.Group, id) })]
}

func (s *fakeSite) OpenSession(_ context.Context, in *rpc.OpenSessionRequest) (*rpc.OpenSessionReply, error) {
	defer s.lock()()
	g := s.groupOf(in.Group)
	if err := s.enter("fence " + g.Name); err != nil {
		return nil, err
	}
	if in.Holder != nil && !bytes.Equal(in.Holder, g.Gateway) {
		return nil, errors.New("the group has another holder")
	}

	g.Gateway, g.Term, s.changes = in.Gateway, g.Term+1, append(s.changes, "fence "+g.Name)
	if !s.tooOld {
		g.Machine = &rpc.MachineRecord{Name: g.Name, Live: &rpc.MachinePlace{Node: s.proc.CertName, Term: g.Term}}
	}
	return &rpc.OpenSessionReply{Term: g.Term, Head: g.Head}, nil
}

func (s *fakeSite) ContinueDefinition(context.Context, *rpc.GroupStatus, *rpc.PointInfo) error {
	return nil
}

func (s *fakeSite) newest(group ident.GroupID, matches func(*rpc.PointInfo) bool) (*rpc.PointInfo, error) {
	defer s.lock()()
	for _, p := range slices.Backward(s.points) {
		if bytes.Equal(p.Point.Group, group.UUID[:]) && matches(p) {
			return p, s.enter("find point")
		}
	}
	return nil, fmt.Errorf("%w: no such point", api.ErrNotFound)
}

func (s *fakeSite) FindPoint(_ context.Context, group ident.GroupID, name string) (*rpc.PointInfo, error) {
	return s.newest(group, func(p *rpc.PointInfo) bool {
		return name == api.LatestPoint || p.Name == name || fmt.Sprint(p.Point.End) == name || cluster.ExactLabel(p.Point) == name
	})
}

func (s *fakeSite) PointAt(_ context.Context, group ident.GroupID, q cluster.TimeQuery) (cluster.Selected, error) {
	p, err := s.newest(group, func(p *rpc.PointInfo) bool { return p.Time <= q.Time.UnixNano() })
	return cluster.Selected{Point: p}, err
}

func (s *fakeSite) ExactPoint(_ context.Context, group ident.GroupID, want api.Point) (*rpc.PointInfo, error) {
	return s.newest(group, func(p *rpc.PointInfo) bool { return describePoint(p).Digest == want.Digest })
}

func (s *fakeSite) Disks(_ context.Context, only []byte) ([]api.Disk, error) {
	defer s.lock()()
	disks := slices.DeleteFunc(slices.Clone(s.disks), func(d api.Disk) bool { return only != nil && d.GroupID != describe.UUID(only) })
	s.listings += len(disks)
	return disks, nil
}

func (s *fakeSite) AddDisk(_ context.Context, _ ident.GroupID, d *rpc.Disk) error {
	defer s.lock()()
	s.attach(s.groupOf(d.Group), d.Volume, d.VolumeName, d.Place)
	s.changes = append(s.changes, "add "+d.VolumeName+" "+d.Policy)
	return s.enter("open " + d.VolumeName)
}

func (s *fakeSite) CompareDisk(_ context.Context, d api.Disk, _ func(api.Progress)) error {
	defer s.lock()()
	return s.enter("compare " + d.Volume)
}

func (s *fakeSite) DetachDisk(_ context.Context, d api.Disk) error {
	defer s.lock()()
	if err := s.enter("detach " + d.Volume); err != nil {
		return err
	}
	if i := slices.IndexFunc(s.disks, func(x api.Disk) bool { return x.ID == d.ID }); i >= 0 {
		s.disks, s.changes = slices.Delete(s.disks, i, i+1), append(s.changes, "detach "+d.Volume)
	}
	return s.enter("detached " + d.Volume)
}

func (s *fakeSite) CheckDestination(context.Context, *rpc.PointInfo, api.CloneCreate) error {
	defer s.lock()()
	return s.enter("check clone")
}

func (s *fakeSite) ServeDestination(_ context.Context, p *rpc.PointInfo, in api.CloneCreate) error {
	defer s.lock()()
	c := &api.MigrationClone{Name: in.Name, Total: 1 << 20}
	for _, name := range slices.Sorted(maps.Keys(in.Places)) {
		v := api.MigrationCloneVolume{Volume: name, Place: in.Places[name]}
		if !s.noNBD {
			v.Attach.NBD = name + "@" + in.Name
		}
		c.Volumes = append(c.Volumes, v)
	}
	s.served[in.Name], s.changes = c, append(s.changes, fmt.Sprint("clone ", p.Point.End))
	return s.enter("cloned")
}

func (s *fakeSite) Destination(name string) *api.MigrationClone {
	defer s.lock()()
	if c := s.served[name]; c != nil {
		return new(*c)
	}
	return nil
}

func (s *fakeSite) CutoverClone(ident.Point) *api.MigrationClone { return s.Destination("cutover-1") }

func (s *fakeSite) LeftDisk(v ident.VolumeID) (disk.Left, error) { return s.left[v], nil }

func (s *fakeSite) KeepFilling(name string, done func() error) {
	defer s.lock()()
	s.filling[name] = done
}

// finishFills completes the fills that were started.
func (s *fakeSite) finishFills() {
	for name, done := range s.filling {
		s.served[name].Filled = true
		s.must(done())
	}
}

func (s *fakeSite) AttachedTo(string) string { return s.host }

func (s *fakeSite) Unwritten(string) bool { return s.host == "" }

func (s *fakeSite) DeleteClone(_ context.Context, name string, _ bool) error {
	defer s.lock()()
	delete(s.served, name)
	s.changes = append(s.changes, "delete clone")
	return nil
}

func (s *fakeSite) LostBlocks(string) api.VolumeRanges { return s.lostInFill }

func (s *fakeSite) SuspectPoints(context.Context, []byte) []api.SuspectPoints { return nil }

func (s *fakeSite) LostRanges(context.Context, *rpc.PointInfo) (api.VolumeRanges, error) {
	return slices.Clone(s.lostAtPoints), nil
}

// DataBytes reports every volume as half full.
func (s *fakeSite) DataBytes(context.Context, *rpc.PointInfo, string) (int64, error) {
	return 512 << 10, nil
}

func (s *fakeSite) Cached() ([]*rpc.GroupStatus, []api.Disk) { return s.groups, s.disks }

func (s *fakeSite) ChangeMachine(_ context.Context, group ident.GroupID, change func(*rpc.MachineRecord) error) (*rpc.MachineRecord, error) {
	defer s.lock()()
	g := s.groupOf(group.UUID[:])
	if err := s.enter("record " + g.Name); err != nil || s.tooOld {
		return nil, cmp.Or(err, rpc.ErrTooOld)
	}
	g.Machine = cmp.Or(g.Machine, &rpc.MachineRecord{})
	return g.Machine, change(g.Machine)
}
