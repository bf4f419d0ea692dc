package raftstore

import (
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// served lists the methods of a node's gRPC server, named as in the rights table.
func served(t *testing.T, n *Node) (methods []string) {
	for service, info := range n.server.GetServiceInfo() {
		for _, m := range info.Methods {
			if m.IsClientStream || m.IsServerStream {
				t.Errorf("%s is a stream, and those do not pass the gate", m.Name)
			}
			methods = append(methods, strings.TrimPrefix(service, "weir.v1.")+"/"+m.Name)
		}
	}
	return methods
}

func TestEverythingOnThePortHasRights(t *testing.T) {
	n := startCluster(t, 1).nodes["n1"]
	same := func(port, table []string) {
		for _, name := range slices.Concat(port, table) {
			if a, b := slices.Contains(port, name), slices.Contains(table, name); a != b {
				t.Errorf("%s: on the port: %v; in rights/table.go: %v", name, a, b)
			}
		}
	}

	same(served(t, n), slices.Collect(maps.Keys(rights.Methods)))
	same(n.port.Protocols(), slices.Collect(maps.Keys(rights.Protocols)))
	wantErr(t, rights.Of("/weir.v1.Provider/New").Who.Allow(n.raft.Identity().Key.Subject), rpc.ErrDenied)
	t.Logf("%d methods, %d protocols", len(rights.Methods), len(rights.Protocols))
}

// testAudit records changes as "NAME ACTION TARGET", with the prefix "refused " for refusals.
type testAudit struct{ sync.Map }

func (a *testAudit) Begin(_ context.Context, c port.Change) (func(error), error) {
	return func(error) { a.Store(c.Name+" "+c.Action+" "+c.Target, c) }, nil
}

func (a *testAudit) Refused(c port.Change, _ error) {
	a.Store("refused "+c.Name+" "+c.Action+" "+c.Target, c)
}

func (a *testAudit) has(prefix string) (found bool) {
	for k := range a.Range {
		found = found || strings.HasPrefix(strings.ToLower(k.(string)), strings.ToLower(prefix))
	}
	return found
}

// oneClone is a Clones that returns the same clone for every name.
type oneClone struct {
	Clones
	group ident.GroupID
}

func (o oneClone) FindClone(context.Context, *rpc.FindCloneRequest) (*rpc.Clone, error) {
	return &rpc.Clone{Point: &rpc.Point{Group: o.group.UUID[:]}}, nil
}

// estate is a node at which gateway gw has a point, a pin, a disk and a clone.
type estate struct {
	*testCluster
	gw    *testGateway
	id    []byte // of the pin, and of the disk
	audit testAudit
}

func newEstate(t *testing.T) *estate {
	id := ident.NewUUID()
	e := &estate{testCluster: newTestCluster(t), id: id[:]}
	opt := e.options("n1")
	opt.Audit, opt.Clones = &e.audit, oneClone{group: ident.GroupID{UUID: id}}
	e.openWith("n1", opt)
	e.gw = e.gateway()
	e.gw.group.UUID = id
	e.gw.mustOpen()
	e.gw.commit("")

	for _, method := range []string{"Points/AddPin", "Provider/AddDisk"} {
		if err := e.ask(e.gw.cl, method, e.requests()[method]); err != nil {
			t.Fatal(err)
		}
	}

	return e
}

func (c *testCluster) ask(cl *rpc.Client, method string, request any) error {
	if request == nil {
		request = &emptypb.Empty{}
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Minute)
	defer cancel()
	return cl.Invoke(ctx, "/weir.v1."+method, request, &emptypb.Empty{})
}

func (e *estate) take(name string) *rpc.OpenSessionRequest {
	id := ident.NewUUID()
	return &rpc.OpenSessionRequest{
		Group:       e.gw.group.UUID[:],
		Gateway:     id[:],
		GatewayName: name,
		Takeover:    true,
		Replace:     true,
		Force:       true,
	}
}

// requests returns a request about gw's objects for each method that takes one.
func (e *estate) requests() map[string]any {
	group, term, point, volume := e.gw.group.UUID[:], e.gw.term, rpc.FromPoint(e.gw.head), e.gw.volume.UUID[:]
	clone, disk := &rpc.FindCloneRequest{Name: "c"}, &rpc.VerifyDiskRequest{Id: e.id}
	return map[string]any{
		"Provider/OpenSession":     e.take("gw"),
		"Provider/HavePacks":       &rpc.HavePacksRequest{Group: group, Term: term},
		"Provider/Commit":          &rpc.CommitRequest{Group: group, Term: term, Commit: e.gw.next("").Encode()},
		"Bulk/PutPack":             &rpc.PutPackRequest{Group: e.gw.group, Term: term},
		"Lending/Find":             &rpc.FindRequest{Group: group, Term: term},
		"Lending/PutBorrowed":      &rpc.PutBorrowedRequest{Group: group, Term: term},
		"Points/Mend":              &rpc.MendRequest{Group: group, Volume: volume},
		"Provider/Points":          &rpc.PointsRequest{Group: group},
		"Provider/AdmitConversion": &rpc.AdmitConversionRequest{Group: group, Term: term},
		"Signatures/SignBlocks": &rpc.SignBlocksRequest{
			Point:  point,
			Volume: volume,
			Runs:   []uint64{0, 1},
			Size:   4096,
		},
		"Provider/ReadPoint":     &rpc.ReadPointRequest{Point: point, Volume: volume, Length: 16},
		"Provider/PointExtents":  &rpc.PointExtentsRequest{Point: point, Volume: volume},
		"Provider/Leaves":        &rpc.LeavesRequest{Point: point, Volume: volume},
		"Provider/WaitPoint":     &rpc.WaitPointRequest{Point: point},
		"Provider/ExplainPoint":  &rpc.ExplainPointRequest{Point: point},
		"Blocks/SumBlocks":       &rpc.SumBlocksRequest{Point: point, Span: 1},
		"Blocks/CompareBlocks":   &rpc.CompareBlocksRequest{Point: point},
		"Blocks/ReadBlocks":      &rpc.ReadBlocksRequest{Point: point},
		"Blocks/ChangedBlocks":   &rpc.ChangedBlocksRequest{Point: point},
		"Provider/NamePoint":     &rpc.NamePointRequest{Point: point},
		"Provider/DeletePoints":  &rpc.DeletePointsRequest{Points: []*rpc.Point{{Group: volume}, point}},
		"Provider/SetRetention":  &rpc.SetRetentionRequest{Group: group, KeepLast: 1},
		"Provider/ChangeMachine": &rpc.ChangeMachineRequest{Group: group},
		"Provider/DeleteGroup":   &rpc.DeleteGroupRequest{Group: group},
		"Points/SetRule":         &rpc.SetRuleRequest{Group: group},
		"Points/SetQuota":        &rpc.SetQuotaRequest{Group: group},
		"Points/Rule":            &rpc.RuleRequest{Group: group},
		"Points/SetMachine":      &rpc.SetMachineRequest{Group: group},
		"Points/Machine":         &rpc.MachineRequest{Group: group},
		"Points/AddPin":          &rpc.AddPinRequest{Pin: &rpc.Pin{Id: e.id, Point: point}},
		"Points/RemovePin":       &rpc.RemovePinRequest{Id: e.id, Force: true},
		"Provider/AddDisk": &rpc.AddDiskRequest{Disk: &rpc.Disk{
			Id:     e.id,
			Group:  group,
			Volume: volume,
			Kind:   "raw",
			Place:  e.dir + "/d.img",
		}},
		"Provider/RemoveDisk":  &rpc.RemoveDiskRequest{Id: e.id},
		"Provider/VerifyDisk":  disk,
		"Points/MoveDisks":     &rpc.MoveDisksRequest{From: group, Group: volume, Volume: volume},
		"Points/Together":      &rpc.TogetherRequest{Point: point},
		"Points/RepairDisk":    disk,
		"Provider/Disks":       &rpc.DisksRequest{Group: group},
		"Clones/ServeClone":    &rpc.ServeCloneRequest{Name: "c", Point: &rpc.Point{Group: volume}},
		"Witness/Vote":         &rpc.VoteRequest{Gateway: "gw"},
		"Plans/MovePlan":       &rpc.MovePlanRequest{Gateway: "gw", Plan: "shop"},
		"Clones/GroupSettings": &rpc.GroupSettingsRequest{Group: group},
		"Clones/SetAccess":     &rpc.SetAccessRequest{Group: group},
		"Clones/FindClone":     clone,
		"Clones/FillClone":     clone,
		"Clones/DeleteClone":   clone,
		"Cluster/Autopilot":    &rpc.AutopilotRequest{Set: &rpc.AutopilotSettings{}},

		"Queries/ReadAnswer": &rpc.AnswerRequest{Points: []*rpc.Point{{Group: volume}, point}},

		"Journal/FindInJournal":   &rpc.JournalRequest{Group: group},
		"Journal/AssemblePoint":   &rpc.JournalRequest{Group: group},
		"Journal/EndSearch":       &rpc.JournalRequest{Group: group},
		"Journal/TrimJournal":     &rpc.TrimJournalRequest{Group: group},
		"Journal/JournalActivity": &rpc.JournalActivityRequest{Group: group},
	}
}

// TestOtherGatewayGetsNothing calls every method with another gateway's certificate, except the few
// that refer to no object.
func TestOtherGatewayGetsNothing(t *testing.T) {
	e := newEstate(t)
	other, ctx := e.clientAs(e.ca.Issue(rights.Gateway, "gb")), t.Context()
	open := []string{"Status", "Lead", "Placement", "Transfer", "Scrub", "Scrubbed", "Pins"}
	for _, method := range served(t, e.nodes["n1"]) {
		if slices.Contains(open, path.Base(method)) {
			continue
		}
		if err := e.ask(other, method, e.requests()[method]); !errors.Is(err, rpc.ErrDenied) || !e.audit.has("refused gb "+path.Base(method)+" ") {
			t.Errorf("%s: %v; want a refusal that is in the audit log", method, err)
		}
	}

	_, err := rpc.NewProviderClient(other).Disks(port.Forward(ctx), &rpc.DisksRequest{})
	wantErr(t, err, rpc.ErrDenied)

	for cl, want := range map[*rpc.Client]int{other: 0, e.gw.cl: 4} {
		status, err1 := rpc.NewProviderClient(cl).Status(ctx, &rpc.StatusRequest{})
		points, err2 := rpc.NewProviderClient(cl).Points(ctx, &rpc.PointsRequest{})
		disks, err3 := rpc.NewProviderClient(cl).Disks(ctx, &rpc.DisksRequest{})
		pins, err4 := rpc.NewPointsClient(cl).Pins(ctx, &rpc.PinsRequest{})
		if err := errors.Join(err1, err2, err3, err4); err != nil {
			t.Fatal(err)
		}
		if got := len(status.Groups[0].Volumes) + len(points.Points) + len(disks.Disks) + len(pins.Pins); got != want {
			t.Errorf("lists show %d things, want %d", got, want)
		}
	}
}

// Every method is either listed as making no administrative change, or records its caller in the
// audit log.
func TestEveryChangeIsAudited(t *testing.T) {
	e := newEstate(t)
	node := e.clientAs(e.nodes["n1"].opt.TLS)
	silent := strings.Fields(`HavePacks Commit PutPack Find PutBorrowed FindInSeeds ReadSeed FetchPack Points ReadPoint SignBlocks PointExtents Leaves WaitPoint ExplainPoint Rule Machine Pins
		SumBlocks CompareBlocks ReadBlocks ChangedBlocks Together VerifyDisk Disks FindClone Status Lead Placement Scrubbed Tokens Keys Has Report Here Share Enroll Sign ChangePlans ExchangeFailbacks
		FindInJournal JournalActivity AdmitConversion`)

	for _, method := range served(t, e.nodes["n1"]) {
		if slices.Contains(silent, path.Base(method)) || rights.Methods[method].Audit == rights.WhenChanged {
			continue
		}
		request := e.requests()[method]
		if strings.HasPrefix(method, "Clones/") {
			request = &rpc.FindCloneRequest{Node: "none"}
		}
		if err := e.ask(node, method, request); !e.audit.has("n1 " + path.Base(method) + " ") {
			t.Errorf("%s (%v) is not in the audit log", method, err)
		}
	}

	if !e.audit.has("gw addDisk gw/grp") {
		t.Error("the audit log does not name the group")
	}
}

// TestWhoMayTakeAGroup moves a group from its gateway to a standby gateway, and to one that was
// granted it.
func TestWhoMayTakeAGroup(t *testing.T) {
	const open = "Provider/OpenSession"
	e := newEstate(t)
	standby, operator := e.clientAs(e.ca.Issue(rights.Gateway, "standby")), e.operator()
	busy := e.gateway()
	busy.cl, busy.term = e.clientAs(e.ca.Issue(rights.Gateway, "busy")), 1

	wantErr(t, e.ask(busy.cl, open, &rpc.OpenSessionRequest{
		Group:       busy.group.UUID[:],
		Gateway:     busy.id[:],
		GatewayName: "busy",
	}), nil)

	busy.commit("")

	wantErr(t, e.ask(e.gw.cl, "Provider/Status", &rpc.StatusRequest{Gateway: &rpc.GatewayReport{Leaving: true}}), nil)
	wantErr(t, e.ask(busy.cl, open, e.take("busy")), rpc.ErrDenied)

	sameFolder := &rpc.OpenSessionRequest{
		Group:       e.gw.group.UUID[:],
		Gateway:     e.gw.id[:],
		GatewayName: "busy",
		KnownHead:   rpc.FromPoint(e.gw.head),
	}

	wantErr(t, e.ask(busy.cl, open, sameFolder), rpc.ErrOwned)
	wantErr(t, e.ask(standby, open, e.take("standby")), rpc.ErrDenied) // although it has no data, and the owner has stopped
	wantErr(t, e.ask(operator, "Rights/Grant", &rpc.GrantRequest{Group: e.gw.group.UUID[:], Gateway: "standby"}), nil)
	wantErr(t, e.ask(standby, open, e.take("standby")), nil)

	for method, want := range map[string]error{
		"Provider/Commit":       rpc.ErrStaleTerm,
		"Provider/Points":       nil,
		"Points/AddPin":         nil,
		"Provider/DeletePoints": rpc.ErrDenied,
		"Provider/RemoveDisk":   rpc.ErrDenied,
		"Points/SetRule":        rpc.ErrDenied,
	} {
		if err := e.ask(e.gw.cl, method, e.requests()[method]); !errors.Is(err, want) {
			t.Errorf("%s by the gateway that has held the group: %v, want %v", method, err, want)
		}
	}

	testenv.Until(t, "holders are agreed on", func() bool { return len(consensus.View(e.nodes["n1"].raft, (*meta.State).UnsavedOwners)) == 0 })
	wantErr(t, e.ask(operator, "Rights/Grant", &rpc.GrantRequest{Group: e.gw.group.UUID[:], Gateway: "busy"}), nil)
	wantErr(t, e.ask(busy.cl, open, e.take("busy")), nil)

	wantErr(t, e.ask(operator, "Rights/Grant", &rpc.GrantRequest{
		Group:    e.gw.group.UUID[:],
		Gateway:  "gw",
		Withdraw: true,
	}), nil)

	wantErr(t, e.ask(e.gw.cl, open, e.take("gw")), rpc.ErrDenied)
}

func (c *testCluster) operator() *rpc.Client { return c.clientAs(c.ca.Issue(rights.Operator, "op")) }
