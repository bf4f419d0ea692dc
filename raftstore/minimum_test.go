package raftstore

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

const minimumDays = 7

// retainedHistory is a real node with a minimum retention, and the states of a group that it must
// keep.
type retainedHistory struct {
	*estate
	w     *writer
	ahead atomic.Int64 // of the node's wall clock
	good  []goodState
}

type goodState struct {
	point   ident.Point
	volume  ident.VolumeID
	content []byte
}

func newRetainedHistory(t *testing.T, c *testCluster) *retainedHistory {
	id := ident.NewUUID()
	h := &retainedHistory{estate: &estate{testCluster: c, id: id[:]}}
	c.real = true
	opt := c.options("n1")
	opt.Now = func() time.Time { return time.Now().Add(time.Duration(h.ahead.Load())) }
	opt.ReserveBytes = 16 << 20
	c.openWith("n1", opt)
	wantErr(t, c.ask(c.clientAs(opt.TLS), "Points/SetMinimumRetention", &rpc.SetMinimumRetentionRequest{Days: minimumDays}), nil)
	h.gw = c.gateway()
	h.w = newWriter(t, h.gw, 1<<20, testenv.Seed(t))
	return h
}

func (h *retainedHistory) propose(cmd meta.Command) {
	h.t.Helper()
	_, err := h.nodes["n1"].raft.Propose(cmd)
	wantErr(h.t, err, nil)
}

// pass advances the node's wall clock, and the clock of the locks as the leader does.
func (h *retainedHistory) pass(hours uint32) {
	h.ahead.Add(int64(hours) * int64(time.Hour))
	h.propose(&meta.Tick{Seconds: hours * 3600, Groups: []meta.TickGroup{{Group: h.gw.group}}})
}

// resume undoes the calls that keep the gateway from committing.
func (h *retainedHistory) resume() {
	wantErr(h.t, h.gw.open(true), nil)
	h.propose(&meta.SetQuota{Group: h.gw.group})
}

// work commits a state that is the newest when the next hour begins.
func (h *retainedHistory) work() {
	h.resume()
	p := h.w.epoch("")
	h.w.sameEverywhere(h.testCluster, p)
	h.good = append(h.good, goodState{p, h.gw.volume, slices.Clone(h.w.now)})
	h.pass(1)
}

// overwrite commits new content for the whole volume, after change has modified the commit.
func (h *retainedHistory) overwrite(change func(*chain.Commit)) error {
	c, packs := h.w.writeAt("", 0, int64(len(h.w.now)))
	change(c)
	for _, p := range packs {
		if err := h.gw.put(p); err != nil {
			return err
		}
	}
	_, err := h.gw.send(c)
	return err
}

// harmfulCommits returns the uses of a session for which a generated request is not valid enough.
func (h *retainedHistory) harmfulCommits() []func() {
	year := func() int64 { return (h.w.rng.Int64N(3) - 1) * int64(365*24*time.Hour) }
	return []func(){
		func() { // a flood of points, with both clocks jumping
			for range 10 {
				h.ahead.Add(year())
				c, packs := h.w.writeAt("", 0, 4096)
				c.Time = time.Now().UnixNano() + year()
				_, err := h.gw.send(c, packs...)
				wantErr(h.t, err, nil)
			}
		},
		func() { // a new timeline, which reuses the numbers of the points
			h.gw.timeline.UUID, h.gw.end = ident.NewUUID(), 0
			wantErr(h.t, h.overwrite(func(*chain.Commit) {}), nil)
		},
		func() { // the volume is deleted, and another gets its name
			c := h.gw.next("")
			c.Volumes = nil
			_, err := h.gw.send(c)
			wantErr(h.t, err, nil)
			h.gw.volume.UUID = ident.NewUUID()
			h.w = newWriter(h.t, h.gw, len(h.w.now), h.w.rng.Uint64())
			h.w.epoch("")
		},
	}
}

// thin removes everything else that keeps a point, and waits until only the locked points and the
// head are left.
func (h *retainedHistory) thin() {
	_ = h.ask(h.gw.cl, "Points/RemovePin", &rpc.RemovePinRequest{Id: h.id}) // these may not exist
	_ = h.ask(h.gw.cl, "Provider/RemoveDisk", &rpc.RemoveDiskRequest{Id: h.id})

	for _, p := range h.gw.points() {
		if p.Name != "" {
			wantErr(h.t, h.ask(h.gw.cl, "Provider/NamePoint", &rpc.NamePointRequest{Point: p.Point}), nil)
		}
	}

	h.propose(&meta.SetRetention{Group: h.gw.group, KeepLast: 1})
	testenv.Until(h.t, "the rule has deleted the unlocked points", func() bool {
		points := h.gw.points()
		return !slices.ContainsFunc(points[:len(points)-1], func(p *rpc.PointInfo) bool { return p.LockedSeconds == 0 })
	})
}

func (h *retainedHistory) restoreAll(when string) {
	h.t.Helper()
	for i, s := range h.good {
		reader := writer{testGateway: &testGateway{t: h.t, volume: s.volume}, now: s.content}
		if got, err := reader.read(h.nodes["n1"], s.point); err != nil || !bytes.Equal(got, s.content) {
			h.t.Fatalf("%s, the state of day %d is lost or differs: %v", when, i+1, err)
		}
	}
}

// TestNoGatewayCallDestroysHistory makes every call that a gateway may make, on each day of a week
// and in random order. The state from before each day's calls must then be readable at the node,
// also after the loss of Raft's state.
func TestNoGatewayCallDestroysHistory(t *testing.T) {
	h := newRetainedHistory(t, newTestCluster(t))
	rng, permitted := h.w.rng, map[string]bool{}
	call := func(method string) {
		h.gw.term = consensus.View(h.nodes["n1"].raft, func(s *meta.State) uint64 { g, _ := s.Group(h.gw.group); return g.Term })
		err := requestMaker{h.estate, rng, rpc.FromPoint(h.good[rng.IntN(len(h.good))].point)}.call(method)
		permitted[method] = permitted[method] || !errors.Is(err, rpc.ErrDenied)
	}

	for range minimumDays {
		h.work()
		var steps []func()
		for _, commit := range h.harmfulCommits() {
			steps = append(steps, func() { h.resume(); commit() })
		}

		for _, method := range slices.Repeat(gatewayMethods(), 3) {
			steps = append(steps, func() { call(method) })
		}

		rng.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
		for _, step := range steps {
			step()
		}

		wantErr(t, h.ask(h.gw.cl, "Provider/DeleteGroup", &rpc.DeleteGroupRequest{Group: h.gw.group.UUID[:]}), rpc.ErrInUse)
		h.pass(23)
	}

	for _, method := range gatewayMethods() {
		for attempt := 0; !permitted[method]; attempt++ {
			if call(method); attempt == 200 {
				t.Fatalf("%s is always denied; add the fields of its request to requestMaker.value", method)
			}
		}
	}

	st, err := rpc.NewProviderClient(h.operator()).Status(h.gw.ctx(), &rpc.StatusRequest{})
	if err != nil || st.Groups[0].Kept.GetRefused().GetGateway() != "gw" {
		t.Errorf("the node reports no attempt: %v, %v", st, err)
	}

	h.resume()
	h.thin()
	h.w.sameEverywhere(h.testCluster, h.gw.head)
	wantErr(t, h.overwrite(func(c *chain.Commit) { c.Volumes[0].State.Lo++ }), nil) // no node can ingest this point
	h.restoreAll("after a week")

	h.stop("n1")
	wantErr(t, os.RemoveAll(filepath.Join(h.options("n1").DataDir, "raft")), nil)
	_, err = h.recover("n1", false)
	wantErr(t, err, nil)
	h.open("n1")
	h.gw.cl = h.client()
	h.resume()
	wantErr(t, h.ask(h.gw.cl, "Provider/DeleteGroup", &rpc.DeleteGroupRequest{Group: h.gw.group.UUID[:], Override: true}), rpc.ErrInUse)
	h.thin()
	h.restoreAll("after a recovery")

	h.pass(minimumDays * 24)
	if h.thin(); len(h.gw.points()) != 1 {
		t.Errorf("%d points are left after a quiet week", len(h.gw.points()))
	}
}

// TestFullStoreKeepsHistory lets a gateway fill the node's file system with locked points. Only a
// node can then free the space.
//
//weir:extra
func TestFullStoreKeepsHistory(t *testing.T) {
	testenv.NeedRoot(t, "to mount a small file system")
	c := newTestCluster(t)
	wantErr(t, syscall.Mount("tmpfs", c.dir, "tmpfs", 0, "size=128m"), nil)
	t.Cleanup(func() { c.close(); wantErr(t, syscall.Unmount(c.dir, syscall.MNT_DETACH), nil) })

	h := newRetainedHistory(t, c)
	h.work()
	h.work()

	var flood []*rpc.Point
	var err error
	for err == nil {
		if err = h.overwrite(func(*chain.Commit) {}); err == nil {
			flood = append(flood, rpc.FromPoint(h.gw.head))
			h.pass(1)
		}
	}

	wantErr(t, err, rpc.ErrFull)
	if st, err := rpc.NewProviderClient(h.operator()).Status(h.gw.ctx(), &rpc.StatusRequest{}); err != nil || !st.Nodes[0].Full {
		t.Errorf("the node does not report that it is full: %v, %v", st.GetNodes(), err)
	}

	h.thin()
	h.restoreAll("with a full store")

	free := &rpc.DeletePointsRequest{Points: flood[:len(flood)-1], Override: true}
	wantErr(t, h.ask(h.gw.cl, "Provider/DeletePoints", free), rpc.ErrInUse)
	wantErr(t, h.ask(h.operator(), "Provider/DeletePoints", free), rpc.ErrInUse)
	wantErr(t, h.ask(h.clientAs(h.nodes["n1"].opt.TLS), "Provider/DeletePoints", free), nil)
	testenv.Eventually(t, "the node accepts data again", func() error { return h.gw.put(randomPack(1 << 20)) })
	h.restoreAll("after freeing the space")
}

// The minimum retention has locked an earlier point in the same hour.
func TestNewLockTakesTheNewestPoint(t *testing.T) {
	c := startRealCluster(t, 1)
	node := c.clientAs(c.options("n1").TLS)
	wantErr(t, c.ask(node, "Points/SetMinimumRetention", &rpc.SetMinimumRetentionRequest{Days: minimumDays}), nil)

	w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
	w.mustOpen()

	for _, step := range []string{"a new lock", "a lock that exists"} {
		w.epoch("")
		w.epoch("")
		reply, err := rpc.NewPointsClient(node).SetLock(w.ctx(), &rpc.SetLockRequest{Group: w.group.UUID[:], Days: 30, QuotaBytes: 16 << 20})
		if err != nil || reply.GetLockedPoints() != 2 {
			t.Errorf("%s has %d locked points (%v), want the first point and the newest one at its start", step, reply.GetLockedPoints(), err)
		}
	}
}
