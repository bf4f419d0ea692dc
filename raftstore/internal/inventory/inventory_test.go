package inventory

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// leader authorizes and applies requests as a node does. Gateway a protects the VM web, and b is in
// the same site.
type leader struct {
	*meta.State
	t   *testing.T
	web ident.GroupID
}

var p1 = meta.Subject{Role: rights.Node, Name: "p1"}

func gateway(name string) meta.Subject { return meta.Subject{Role: rights.Gateway, Name: name} }

func idOf(name string) (id ident.UUID) {
	copy(id[:], name)
	return id
}

func newLeader(t *testing.T) *leader {
	s, err := (&meta.RecoveryInput{Node: meta.Node{Name: "p1", ID: "p1/1", Address: "p1:1"}}).State()
	l := &leader{State: s, t: t}
	l.want(err, nil)
	l.want(l.apply(&meta.Upgrade{Level: meta.LevelInventory}, nil), nil)
	for _, name := range []string{"a", "b"} {
		data, err := Encode(&rpc.HostRecord{Role: rights.Gateway, Name: name, Site: "home"}, meta.MaxInventoryBytes)
		l.want(l.apply(&meta.ChangeHost{Record: data}, err), nil)
	}
	l.web = l.protect("a", "web")
	return l
}

func (l *leader) want(err, want error) {
	l.t.Helper()
	if !errors.Is(err, want) {
		l.t.Fatalf("got %v, want %v", err, want)
	}
}

func (l *leader) apply(cmd meta.Command, err error) error {
	if err != nil {
		return err
	}
	return l.Apply(1, meta.Encode(cmd)).Err
}

func (l *leader) protect(owner, name string) ident.GroupID {
	id := ident.GroupID{UUID: ident.NewUUID()}
	l.want(l.apply(&meta.OpenSession{Group: id, GroupName: name, Gateway: idOf(owner), GatewayName: owner}, nil), nil)
	l.want(l.apply(Change(l.State, id, &rpc.MachineRecord{Kind: "vm", Protector: owner}, time.Now())), nil)
	return id
}

func (l *leader) record() *rpc.MachineRecord { return l.MachineRecord(l.web) }

func (l *leader) change(who meta.Subject, change func(*rpc.MachineRecord)) error {
	r := &rpc.ChangeMachineRequest{Group: l.web.UUID[:], Record: proto.CloneOf(l.record())}
	change(r.Record)
	if err := rights.Methods["Provider/ChangeMachine"].Allow(l.State, rights.Call{Caller: who, Request: r}); err != nil {
		return err
	}
	return l.apply(Change(l.State, l.web, r.Record, time.Now()))
}

func (l *leader) take(who meta.Subject, owner ident.UUID, r *rpc.OpenSessionRequest) error {
	r.Group, r.Gateway, r.GatewayName, r.Takeover = l.web.UUID[:], owner[:], who.Name, true
	if who.Role == rights.Node {
		_, r.GatewayName = l.Owner(l.web)
	}
	if err := rights.Methods["Provider/OpenSession"].Allow(l.State, rights.Call{Caller: who, Request: r}); err != nil {
		return err
	}

	return l.apply(WithSession(l.State, &meta.OpenSession{
		Group:       l.web,
		Gateway:     owner,
		GatewayName: r.GatewayName,
		Takeover:    true,
	}, r, who, time.Now()))
}

func (l *leader) restore(name string) error {
	return l.take(gateway(name), idOf(name), &rpc.OpenSessionRequest{Replace: true})
}

// failOver leaves web running on a clone at p1, and grants it to gateway dr.
func (l *leader) failOver() {
	l.want(l.take(p1, chain.FailedOver(l.web), &rpc.OpenSessionRequest{Replace: true}), nil)
	l.want(l.change(p1, func(m *rpc.MachineRecord) { m.Live.Clone, m.Live.Running = "c", true }), nil)
	l.want(l.apply(l.Grant(l.web, "dr", false)), nil)
}

func TestOneLivePlace(t *testing.T) {
	l := newLeader(t)
	l.failOver()
	l.want(l.take(meta.Subject{Role: rights.Node, Name: "p2"}, chain.FailedOver(l.web), &rpc.OpenSessionRequest{Replace: true}), nil)
	l.want(l.take(gateway("a"), idOf("a"), &rpc.OpenSessionRequest{}), rpc.ErrOwned)
	l.want(l.take(gateway("a"), idOf("a"), &rpc.OpenSessionRequest{Replace: true, Apart: true}), rpc.ErrOwned)
	l.want(l.restore("dr"), nil)

	if m := l.record(); m.Live.GetNode() != "p1" || m.Home.Gateway != "a" || m.Protector != "" || len(m.Former) > 0 {
		t.Fatalf("after a second fence and a restore at the standby site: %v", m)
	}

	l.want(l.change(p1, func(m *rpc.MachineRecord) { m.Live.Running = false }), nil)
	l.want(l.take(gateway("a"), idOf("a"), &rpc.OpenSessionRequest{}), nil)
	if m := l.record(); m.Live != nil || len(m.Former) != 1 || m.Former[0].Clone != "c" {
		t.Fatalf("after the takeover: %v", m)
	}

	holder := idOf("a")
	l.want(l.take(gateway("a"), idOf("move"), &rpc.OpenSessionRequest{Holder: holder[:]}), nil)
	if !l.record().Live.GetCutover() {
		t.Fatalf("after the cutover: %v", l.record())
	}
}

func TestWhatAGatewayMayChange(t *testing.T) {
	type record = *rpc.MachineRecord
	for name, c := range map[string]struct {
		who    string
		change func(record)
		want   error
	}{
		"the owner's interval":     {"dr", func(m record) { m.EveryMs, m.Protector = 5, "dr" }, nil},
		"a peer's sighting":        {"b", func(m record) { m.SetSighting("b", rpc.SightingRunning, nil) }, nil},
		"the home's mark":          {"a", func(m record) { m.Writer = &rpc.MachineWriter{Gateway: "a"} }, nil},
		"a peer's mark":            {"b", func(m record) { m.Writer = &rpc.MachineWriter{Gateway: "b"} }, rpc.ErrDenied},
		"another's mark":           {"a", func(m record) { m.Writer = &rpc.MachineWriter{Gateway: "b"} }, rpc.ErrDenied},
		"a forced return":          {"a", func(m record) { m.Live = nil }, nil},
		"a stranger's sighting":    {"c", func(m record) { m.SetSighting("c", rpc.SightingRunning, nil) }, rpc.ErrDenied},
		"another's sighting":       {"b", func(m record) { m.SetSighting("a", rpc.SightingLeft, nil) }, rpc.ErrDenied},
		"a former owner's round":   {"a", func(m record) { m.Protector = "a" }, rpc.ErrDenied},
		"the home, while away":     {"dr", func(m record) { m.Home.Gateway = "dr" }, rpc.ErrDenied},
		"the live place":           {"a", func(m record) { m.Live.Running = false }, rpc.ErrDenied},
		"a return by another":      {"b", func(m record) { m.Live = nil }, rpc.ErrDenied},
		"the name":                 {"dr", func(m record) { m.Name = "db" }, rpc.ErrDenied},
		"an outdated version":      {"b", func(m record) { m.Version, m.Live = 1, nil }, rpc.ErrExists},
		"a version that is to be":  {"b", func(m record) { m.Version, m.Live = m.Version+1, nil }, rpc.ErrExists},
		"a sighting that is large": {"b", func(m record) { m.SetSighting("b", rpc.SightingOff, make([]byte, noteMax+1)) }, rpc.ErrBadRequest},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLeader(t)
			l.failOver()
			l.want(l.restore("dr"), nil)
			l.want(l.change(gateway(c.who), c.change), c.want)
		})
	}
}

func TestOnlyTheSiteFollowsAVM(t *testing.T) {
	l := newLeader(t)
	join := &rpc.ChangeHostRequest{Role: rights.Gateway, Name: "c", Record: &rpc.HostRecord{Site: "home"}}
	l.want(rights.Methods["Provider/ChangeHost"].Allow(l.State, rights.Call{Caller: gateway("c"), Request: join}), rpc.ErrDenied)
	l.want(l.restore("c"), rpc.ErrDenied)
	l.want(l.restore("b"), rpc.ErrDenied) // a protects the VM, and has yet to report a sighting

	report := func(state string) {
		l.want(l.change(gateway("a"), func(m *rpc.MachineRecord) { m.SetSighting("a", state, nil) }), nil)
	}

	report(rpc.SightingProtected)
	l.want(l.restore("b"), rpc.ErrDenied)

	holder := idOf("a")
	asHolder := rights.Call{
		Caller: gateway("b"),
		Request: &rpc.OpenSessionRequest{
			Group:       l.web.UUID[:],
			Gateway:     holder[:],
			GatewayName: "b",
		},
	}

	l.want(rights.Methods["Provider/OpenSession"].Allow(l.State, asHolder), rpc.ErrOwned)
	asHolder.Gone = "a"
	l.want(rights.Methods["Provider/OpenSession"].Allow(l.State, asHolder), nil)
	report(rpc.SightingLeft)
	l.want(l.restore("b"), nil)

	l = newLeader(t)
	l.failOver()
	l.want(l.restore("dr"), nil)
	l.want(l.restore("b"), rpc.ErrDenied)
}

func TestPeerListsPointsOnlyWhenTheHolderIsGone(t *testing.T) {
	l := newLeader(t)
	list := func(who, gone string) error {
		return rights.Methods["Provider/Points"].Allow(l.State, rights.Call{
			Caller:  gateway(who),
			Request: &rpc.PointsRequest{Group: l.web.UUID[:]},
			Gone:    gone,
		})
	}
	l.want(list("b", ""), rpc.ErrDenied)
	l.want(list("b", "a"), nil)
	l.want(list("c", "a"), rpc.ErrDenied)
}

func TestNames(t *testing.T) {
	l := newLeader(t)
	l.protect("c", "b-db")
	for _, line := range []string{"a web web", "b web b-web", "a main a-main", "a db db", "b db b-db-2"} {
		words := strings.Fields(line)
		if got := l.MachineRecord(l.protect(words[0], words[1])).Name; got != words[2] {
			t.Errorf("%s/%s is called %s, want %s", words[0], words[1], got, words[2])
		}
	}
}

func TestRecordSurvivesTheLossOfRaft(t *testing.T) {
	l := newLeader(t)
	stored := func(s *meta.State, err error) []*meta.State {
		l.want(err, nil)
		var b bytes.Buffer
		_, err = s.WriteTo(&b)
		l.want(err, nil)
		s, err = meta.Restore(&b)
		l.want(err, nil)
		return []*meta.State{s}
	}

	outdated := stored(l.GroupMetadata(), nil)
	l.failOver()

	commit := &chain.Commit{Group: l.web, Timeline: ident.Timeline{UUID: idOf("t")}, First: 1, End: 1}
	for name, in := range map[string]meta.RecoveryInput{
		"the node's notes": {Saved: stored(l.GroupMetadata(), nil)},
		"the bucket":       {Manifests: stored(l.ExtractGroup(l.web)), Saved: outdated},
	} {
		in.Points = []meta.SurvivingPoint{{Group: l.web, Number: 1, Commit: string(commit.Encode())}}
		s, err := in.State()
		l.want(err, nil)
		if got := s.MachineRecord(l.web); !proto.Equal(got, l.record()) || !rights.SameSite(s, "a", "b") {
			t.Errorf("from %s: %v, hosts %v", name, got, s.HostRecords())
		}
	}
}
