package raftstore

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/internal/fault"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/gatewaytest"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// waypoint is a step in an epoch's processing, at the gateway or at a node.
type waypoint struct {
	gateway gatewaytest.Step
	node    fault.Step
}

func (p waypoint) String() string { return string(p.gateway) + string(p.node) }

// way lists the steps of an epoch's processing in order.
var way = []waypoint{
	{gateway: gatewaytest.Seal},
	{gateway: gatewaytest.Package},
	{node: fault.Stored},
	{gateway: gatewaytest.PutPack},
	{gateway: gatewaytest.Intent},
	{node: fault.Received},
	{node: fault.Put},
	{node: fault.Counted},
	{node: fault.Proposed},
	{node: fault.Committed},
	{gateway: gatewaytest.Answered},
	{gateway: gatewaytest.Acknowledge},
	{gateway: gatewaytest.Acknowledged},
	{gateway: gatewaytest.Destage},
}

// errDies simulates the gateway's death at one of its own steps.
var errDies = errors.New("the gateway dies here")

// TestExactlyOnceWalk kills the gateway, the leader and a follower at each step of an epoch, from
// seal to destage. Each time exactly one point is added after the previous one, with the written
// content on every node. Nodes die at every fourth step, chosen by the seed, or at every step if
// WEIR_SOAK is set. TestCommitWalk kills them at their own steps.
func TestExactlyOnceWalk(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)

	w := newWalk(t, seed)
	for i, at := range way {
		who := []string{"gateway", "leader", "follower"}
		if os.Getenv("WEIR_SOAK") == "" && (uint64(i)+seed)%4 != 0 {
			who = who[:1]
		}
		for _, dies := range who {
			t.Logf("%s dies at %q", dies, at)
			w.epoch(at, dies)
		}
	}
}

// walk holds a cluster, a gateway and the written content.
type walk struct {
	t       *testing.T
	cluster *testCluster
	reader  *writer // reads points
	gateway *gatewaytest.Gateway
	rng     *rand.Rand
	want    []byte
	points  []ident.Point // in the order that the gateway learned of them
}

const walkVolume = 1 << 20 // bytes

func newWalk(t *testing.T, seed uint64) *walk {
	c := startRealCluster(t, 3)
	w := &walk{t: t, cluster: c, rng: rand.New(rand.NewPCG(seed, 1)), want: make([]byte, walkVolume)}
	w.gateway = gatewaytest.New(t, replicate.NewRemote(c.client()), walkVolume, seed)
	w.reader = newWriter(t, c.gateway(), walkVolume, seed)
	w.reader.group, w.reader.volume = w.gateway.Group(), w.gateway.Volume()
	w.write()
	w.balanced()

	all := &rpc.SetRuleRequest{Group: w.reader.group.UUID[:], Rule: &rpc.RetentionRule{Last: 1000}}
	if _, err := rpc.NewPointsClient(w.reader.cl).SetRule(w.reader.ctx(), all); err != nil {
		t.Fatal(err)
	}
	return w
}

// write changes enough of the volume that its pack cannot be inlined in the commit.
func (w *walk) write() {
	p := make([]byte, 280<<10)
	for i := range p {
		p[i] = byte(w.rng.Uint32())
	}
	off := int64(w.rng.IntN((walkVolume-len(p))/512)) * 512
	copy(w.want[off:], p)
	w.gateway.Write(p, off)
}

// epoch writes, kills one participant at a step, and checks the outcome.
func (w *walk) epoch(at waypoint, dies string) {
	w.write()
	reached, gone := make(chan struct{}), make(chan struct{})
	victim := w.victim(dies)
	w.arm(at, dies, victim, reached, gone)
	sealed := make(chan error, 1)
	go func() { sealed <- w.gateway.Seal() }()

	select {
	case <-reached:
	case <-time.After(2 * time.Minute):
		w.t.Fatal("the step is not reached")
	}

	if dies != "gateway" {
		w.cluster.stop(victim)
	}

	close(gone)
	err := <-sealed
	if dies == "gateway" {
		w.gateway.Restart(w.rng.IntN(2) == 0)
	} else if err != nil {
		w.t.Fatal(err)
	}

	w.cluster.disarm()
	w.balanced()
	if dies != "gateway" {
		w.cluster.start(victim)
	}

	w.check()
}

// victim returns the node to kill, or "" for the gateway.
func (w *walk) victim(dies string) string {
	switch dies {
	case "leader":
		return w.cluster.leader()
	case "follower":
		return w.cluster.follower()
	}
	return ""
}

// arm closes reached at the step. The victim stops there, and others wait until it is gone.
func (w *walk) arm(at waypoint, dies, victim string, reached, gone chan struct{}) {
	if at.gateway != "" {
		w.gateway.Arm(at.gateway, func() error {
			close(reached)
			if dies == "gateway" {
				return errDies
			}
			<-gone
			return nil
		})
		return
	}

	var once sync.Once
	faults := map[string]func(fault.Step) error{}
	for name := range w.cluster.nodes {
		faults[name] = func(s fault.Step) error {
			if s != at.node {
				return nil
			}

			once.Do(func() {
				if dies == "gateway" {
					w.gateway.Die()
				}
				close(reached)
			})

			if name == victim {
				return status.Error(codes.Unavailable, "the node dies here")
			}

			<-gone
			return nil
		}
	}

	w.cluster.mu.Lock()
	defer w.cluster.mu.Unlock()
	w.cluster.faults = faults
}

// balanced waits until the written data is committed.
func (w *walk) balanced() {
	if p := w.gateway.Commit(); len(w.points) == 0 || w.points[len(w.points)-1] != p {
		w.points = append(w.points, p)
	}
}

// check compares the cluster's points with those the gateway knows, and every node's content with
// the written data.
func (w *walk) check() {
	w.t.Helper()
	copy(w.reader.now, w.want)
	w.reader.sameEverywhere(w.cluster, w.points[len(w.points)-1])

	list := w.reader.points()
	if len(list) != len(w.points) {
		w.t.Fatalf("%d points, the gateway knows %d", len(list), len(w.points))
	}

	for i, info := range list {
		p, err := rpc.ToPoint(info.GetPoint())
		if err != nil || p != w.points[i] || info.GetNumber() != uint64(i+1) {
			w.t.Fatalf("point %d is %s with number %d, want %s: %v", i, p, info.GetNumber(), w.points[i], err)
		}
	}

	if !bytes.Equal(w.gateway.Content(), w.want) {
		w.t.Fatal("the gateway's content is not what was written")
	}
}
