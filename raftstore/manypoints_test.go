package raftstore

import (
	"flag"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

var pointsFlag = flag.Int("points", 150, "points of 256 volumes that TestManyPoints makes")

// everyCall returns the methods of all services that a node offers.
func everyCall() (calls []protoreflect.MethodDescriptor) {
	protoregistry.GlobalFiles.RangeFilesByPackage("weir.v1", func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			methods := f.Services().Get(i).Methods()
			for j := range methods.Len() {
				calls = append(calls, methods.Get(j))
			}
		}
		return true
	})
	return calls
}

// listsOf returns the list and map fields of a message, at any depth.
func listsOf(m protoreflect.MessageDescriptor) (lists []protoreflect.FieldDescriptor) {
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		if f.Cardinality() == protoreflect.Repeated {
			lists = append(lists, f)
		}
		if f.Message() != nil {
			lists = append(lists, listsOf(f.Message())...)
		}
	}
	return lists
}

func TestEveryListHasALimit(t *testing.T) {
	calls := everyCall()
	if len(calls) < 40 {
		t.Fatalf("only %d calls are found", len(calls))
	}
	for _, call := range calls {
		for _, f := range listsOf(call.Output()) {
			if _, ok := rpc.ListLimit(f); !ok {
				t.Errorf("%s answers with %s: bound it where it is made, and enter it in replicate/rpc/lists.go", call.Name(), f.FullName())
			}
		}
	}
}

// A node with very many points of 256 volumes lists, opens and deletes them, restarts, and applies
// a shorter retention rule. No response exceeds 1 MiB.
//
//weir:extra
func TestManyPoints(t *testing.T) {
	c := startRealCluster(t, 1)
	g, points := c.gateway(), *pointsFlag
	g.mustOpen()
	operator := c.clientAs(c.ca.Issue(rights.Operator, "op"))
	calls, rules, group := rpc.NewProviderClient(operator), rpc.NewPointsClient(operator), g.group.UUID[:]

	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	check(rules.SetRule(g.ctx(), &rpc.SetRuleRequest{Group: group}))
	took := processorTime(t)
	next := growVolumes(t, c, g)
	next(points)
	took(fmt.Sprintf("%d points ingested", points))

	page, err := calls.Points(g.ctx(), &rpc.PointsRequest{
		Group:  group,
		Paged:  true,
		Before: uint64(points/2 + 1),
		Limit:  50,
	})
	if err != nil || len(page.GetPoints()) != 50 || !page.GetMore() {
		t.Fatalf("a page of %d points: %v", len(page.GetPoints()), err)
	}

	took("a page of 50 listed")
	old := page.GetPoints()[0].GetPoint()
	if one, err := calls.Points(g.ctx(), &rpc.PointsRequest{
		Group:  group,
		Paged:  true,
		Called: strconv.FormatUint(old.GetEnd(), 10),
	}); len(one.GetPoints()) != 1 {
		t.Fatalf("point %d is not found: %v", old.GetEnd(), err)
	}

	check(calls.ReadPoint(g.ctx(), &rpc.ReadPointRequest{Point: old, Volume: g.volume.UUID[:], Length: 4096}))
	took("one opened and read")
	check(calls.DeletePoints(g.ctx(), &rpc.DeletePointsRequest{Points: []*rpc.Point{old}}))
	took("one deleted")
	askEverything(t, c, g)
	took("every call made")

	c.stop("n1")
	check(nil, c.open("n1").WaitReady(t.Context()))
	g.mustOpen()
	took("started again")

	rule := &rpc.RetentionRule{Last: 24}
	if plan, err := rules.Rule(g.ctx(), &rpc.RuleRequest{Group: group, Instead: rule}); len(plan.GetDrops())+int(plan.GetUnlisted()) != points-1-24 {
		t.Fatalf("%d and %d points would go: %v", len(plan.GetDrops()), plan.GetUnlisted(), err)
	}

	check(rules.SetRule(g.ctx(), &rpc.SetRuleRequest{Group: group, Rule: rule}))
	took("retention set")
	check(nil, c.nodes["n1"].raft.Wait(t.Context(), func(s *meta.State) (bool, error) {
		info, err := s.Group(g.group)
		return info.Points == 24, err
	}))

	next(1)
	took("down to 24, and the next one ingested")
}

// growVolumes returns a function that commits points of 256 volumes, each growing one volume, and
// waits until n1 has ingested them.
func growVolumes(t *testing.T, c *testCluster, g *testGateway) func(points int) {
	volumes := manyVolumes()
	g.volume = volumes[0].Volume

	var before []byte
	return func(points int) {
		n := c.nodes["n1"]
		for i := 1; i <= points; i++ {
			volumes[i%256].Size += 1 << 20
			commit := g.next("")
			commit.Volumes, commit.Time = volumes, time.Now().UnixNano()
			g.head = commit.Point()
			whole, cmd := commit.Encode(), &meta.DeltaCommit{}
			cmd.Commit, before = meta.Commit{Group: g.group, Term: g.term, Data: chain.Delta(whole, before)}, whole
			applied := n.raft.Core().Apply(meta.Encode(cmd), 0)

			if i%256 != 0 && i != points { // keep many in flight, more than a gateway would
				continue
			}
			if err := applied.Error(); err != nil {
				t.Fatal(err)
			}
			if _, err := rpc.NewProviderClient(g.cl).WaitPoint(g.ctx(), &rpc.WaitPointRequest{Point: rpc.FromPoint(g.head)}); err != nil {
				t.Fatal(err)
			}
			if err := n.store.Copies.WaitApplied(t.Context(), g.head); err != nil {
				t.Fatal(err)
			}
			if i%(1<<13) == 0 {
				t.Logf("%d points", i)
			}
		}
	}
}

// askEverything makes every call whose response has a list, for the group, its head and a volume,
// using the first role that is allowed.
func askEverything(t *testing.T, c *testCluster, g *testGateway) {
	known := map[string]protoreflect.Value{
		"group bytes":         protoreflect.ValueOf(g.group.UUID[:]),
		"volume bytes":        protoreflect.ValueOf(g.volume.UUID[:]),
		"term uint64":         protoreflect.ValueOf(g.term),
		"point message":       protoreflect.ValueOf(rpc.FromPoint(g.head).ProtoReflect()),
		"length int64":        protoreflect.ValueOf(int64(1 << 40)),
		"paged bool":          protoreflect.ValueOf(true),
		"instead message":     protoreflect.ValueOf((&rpc.RetentionRule{Last: 1}).ProtoReflect()),
		"gateway bytes":       protoreflect.ValueOf(g.id[:]),
		"gateway_name string": protoreflect.ValueOf("gw"),
		"known_head message":  protoreflect.ValueOf(rpc.FromPoint(g.head).ProtoReflect()),
	}

	clients := []*rpc.Client{g.cl, c.clientAs(c.nodes["n1"].opt.TLS)}
	var refused []protoreflect.Name // calls that need a disk, a clone, a token or a pack
	answered, largest := 0, 0
	for _, call := range everyCall() {
		if len(listsOf(call.Output())) == 0 {
			continue
		}

		ask, reply := dynamicpb.NewMessage(call.Input()), dynamicpb.NewMessage(call.Output())
		for i := range call.Input().Fields().Len() {
			f := call.Input().Fields().Get(i)
			if v, ok := known[string(f.Name())+" "+f.Kind().String()]; ok {
				ask.Set(f, v)
			}
		}

		if !slices.ContainsFunc(clients, func(cl *rpc.Client) bool {
			err := cl.Invoke(g.ctx(), fmt.Sprintf("/%s/%s", call.Parent().FullName(), call.Name()), ask, reply)
			if code := status.Code(err); code == codes.ResourceExhausted || code == codes.Internal {
				t.Errorf("%s: %v", call.Name(), err)
			}
			return err == nil
		}) {
			refused = append(refused, call.Name())
			continue
		}

		if term := call.Output().Fields().ByName("term"); term != nil {
			known["term uint64"] = reply.Get(term)
		}

		answered, largest = answered+1, max(largest, proto.Size(reply))
		if proto.Size(reply) > 1<<20 {
			t.Errorf("%s is answered by %d bytes", call.Name(), proto.Size(reply))
		}
	}

	if t.Logf("%d calls with lists answered, by %d bytes at most; refused: %v", answered, largest, refused); answered < 14 {
		t.Error("too few are answered")
	}
}

// processorTime returns a function that logs the CPU time used since its last call, and the heap
// size.
func processorTime(t *testing.T) func(what string) {
	last := processorUsed(t)
	return func(what string) {
		t.Helper()
		took := processorUsed(t) - last
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		t.Logf("%s: %v of processor time, %d MiB of heap", what, took.Round(time.Millisecond), m.HeapAlloc>>20)
		last = processorUsed(t)
	}
}

func processorUsed(t testing.TB) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func manyVolumes() []chain.VolumeState {
	volumes := make([]chain.VolumeState, 256)
	for i := range volumes {
		volumes[i] = chain.VolumeState{
			Volume:    ident.VolumeID{UUID: ident.NewUUID()},
			Name:      fmt.Sprintf("volume-%d", i),
			Size:      1 << 40,
			BlockSize: 512,
		}
	}
	return volumes
}
