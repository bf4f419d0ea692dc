package raftstore

import (
	"context"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/internal/leader"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// idleGroups adds count groups to the gateway, each with a point and a pin.
func idleGroups(t testing.TB, like *testGateway, count int) (groups []*testGateway) {
	var wg sync.WaitGroup
	for range count {
		g := *like
		g.group.UUID = ident.NewUUID()
		groups = append(groups, &g)

		wg.Go(func() {
			wantErr(t, g.open(false), nil)
			first := g.next("")
			first.Volumes[0].State = leaf.State{}
			_, err := g.send(first)
			wantErr(t, err, nil)
			_, err = rpc.NewPointsClient(g.cl).AddPin(g.ctx(), &rpc.AddPinRequest{Pin: &rpc.Pin{Id: g.group.UUID[:], Point: rpc.FromPoint(g.head)}})
			wantErr(t, err, nil)
		})
	}

	wg.Wait()
	return groups
}

// awaitIdle waits until all points are ingested and released.
func awaitIdle(t testing.TB, n *Node) {
	testenv.Until(t, "all groups are idle", func() bool {
		return !slices.ContainsFunc(consensus.View(n.raft, (*meta.State).Groups), func(g meta.Group) bool { return g.Released < g.Number })
	})
}

// weighed records the size of the last response.
type weighed struct {
	*rpc.Client
	bytes int
}

func (w *weighed) Invoke(ctx context.Context, method string, q, reply any, opts ...grpc.CallOption) error {
	err := w.Client.Invoke(ctx, method, q, reply, opts...)
	w.bytes = proto.Size(reply.(proto.Message))
	return err
}

// With 200 groups that each have a disk and a pin, every response stays within its size limit. Idle
// groups appear in no Raft entry and in no status that a gateway watches.
func TestManyGroups(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	n, link := c.nodes["n1"], &weighed{Client: c.client()}

	groups := idleGroups(t, c.gateway(), 200)
	for _, g := range groups {
		disk := &rpc.Disk{
			Group:  g.group.UUID[:],
			Volume: g.volume.UUID[:],
			Kind:   "raw",
			Place:  filepath.Join(c.dir, g.group.String()),
		}
		wantErr(t, c.ask(g.cl, "Provider/AddDisk", &rpc.AddDiskRequest{Disk: disk}), nil)
	}

	askEverything(t, c, groups[0])

	var watch rpc.StatusWatch
	busy, q := groups[1], &rpc.StatusRequest{Own: true, Gateway: &rpc.GatewayReport{Complete: true}}
	look := func(what string, bytesMax int) {
		t.Helper()
		awaitIdle(t, n)
		got, err1 := watch.Status(t.Context(), rpc.NewProviderClient(link), q)
		want, err2 := rpc.NewProviderClient(busy.cl).Status(t.Context(), q)
		if !slices.EqualFunc(got.GetGroups(), want.GetGroups(), func(a, b *rpc.GroupStatus) bool { return proto.Equal(a, b) }) || len(got.GetGroups()) < 200 {
			t.Fatalf("%s: the watch shows other groups than there are: %v, %v", what, err1, err2)
		}
		if t.Logf("%s: %d bytes", what, link.bytes); link.bytes > bytesMax {
			t.Errorf("want at most %d", bytesMax)
		}
	}

	look("first", 100<<10)
	look("idle", 300)
	var atNode rpc.StatusWatch
	node, err := DialAs(n)
	wantErr(t, err, nil)
	defer node.Close()

	testenv.Until(t, "a node that watches is sent no idle group either", func() bool {
		look("idle", 300)
		own := &weighed{Client: node}
		r, err := atNode.Status(t.Context(), rpc.NewProviderClient(own), &rpc.StatusRequest{})
		wantErr(t, err, nil)
		return len(r.GetGroups()) >= 200 && own.bytes < 300 && r.Groups[0].GetContact().GetAgeMs() == 0
	})

	for _, bytesMax := range []int{100 << 10, 20} {
		if r, err := watch.Disks(t.Context(), rpc.NewProviderClient(link)); len(r.GetDisks()) != 200 || link.bytes > bytesMax {
			t.Errorf("%d disks by %d bytes: %v", len(r.GetDisks()), link.bytes, err)
		}
	}

	busy.commit("")
	q.Gateway.More = []*rpc.GroupLag{{Group: groups[2].group.UUID[:], LagMs: 7}}
	look("one has committed, one lags", 1200)
	entries := n.raft.Core().LastIndex()
	time.Sleep(leader.RoundInterval * 3 / 2)

	if more := n.raft.Core().LastIndex() - entries; more > 0 {
		t.Errorf("%d entries for idle groups", more)
	}

	c.gateway().mustOpen()
	look("one more", 100<<10)
	q.Only = groups[2].group.UUID[:]

	if r, err := rpc.NewProviderClient(link).Status(t.Context(), q); len(r.GetGroups()) != 1 || r.Groups[0].GetContact().GetLagMs() != 7 {
		t.Errorf("the one that lags: %v, %v", r, err)
	}
}

// BenchmarkIdleGroups measures the CPU time of a node and a gateway that watches its status, per
// idle second and per commit.
func BenchmarkIdleGroups(b *testing.B) {
	for _, count := range []int{1, 200} {
		b.Run(strconv.Itoa(count), func(b *testing.B) {
			c := startRealCluster(b, 1)
			g := idleGroups(b, c.gateway(), count)[0]
			awaitIdle(b, c.nodes["n1"])
			const seconds = 8
			var watch rpc.StatusWatch
			began := processorUsed(b)

			for range seconds {
				_, err := watch.Status(b.Context(), rpc.NewProviderClient(g.cl), &rpc.StatusRequest{Own: true})
				wantErr(b, err, nil)
				time.Sleep(time.Second)
			}

			idle := processorUsed(b) - began
			for b.Loop() {
				next := g.next("")
				next.Volumes[0].State = leaf.State{}
				_, err := g.send(next)
				wantErr(b, err, nil)
			}

			b.ReportMetric(100*idle.Seconds()/seconds, "idle-%core")
			b.ReportMetric(float64((processorUsed(b)-began-idle).Microseconds())/float64(b.N), "cpu-µs/commit")
		})
	}
}
