package members

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/tests/testenv"
)

// silentPeer is a Raft transport on which peer does not respond while silent is set, and other is
// unreachable while cut is set.
type silentPeer struct {
	*raft.InmemTransport
	peer, other raft.ServerAddress
	silent, cut atomic.Bool
	asked       atomic.Int32  // appends that wait for the peer
	answer      chan struct{} // closed when they fail
}

var errSilent = errors.New("no answer")

func (s *silentPeer) AppendEntries(id raft.ServerID, to raft.ServerAddress, r *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	if to == s.peer && s.silent.Load() {
		if len(r.Entries) > 0 {
			s.asked.Add(1)
			<-s.answer
		}
		return errSilent
	}
	if to == s.other && s.cut.Load() {
		return errSilent
	}
	return s.InmemTransport.AppendEntries(id, to, r, a)
}

// AppendEntriesPipeline is unsupported, as in a Node.
func (s *silentPeer) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

type noFSM struct{}

func (noFSM) Apply(*raft.Log) any { return nil }

func (noFSM) Snapshot() (raft.FSMSnapshot, error) { return nil, errSilent }

func (noFSM) Restore(r io.ReadCloser) error { return r.Close() }

// bareRaft starts three Raft members without state. The first is the leader, and its transport is
// returned.
func bareRaft(t *testing.T) ([]*raft.Raft, *silentPeer) {
	t.Helper()
	var conf raft.Configuration
	var all []*raft.InmemTransport
	for i := range 3 {
		addr, trans := raft.NewInmemTransport(raft.ServerAddress(fmt.Sprintf("m%d", i)))
		all = append(all, trans)
		conf.Servers = append(conf.Servers, raft.Server{ID: raft.ServerID(addr), Address: addr})
	}

	lead := &silentPeer{InmemTransport: all[0], peer: "m2", other: "m1", answer: make(chan struct{})}
	var rafts []*raft.Raft
	for i, trans := range all {
		for _, other := range all {
			trans.Connect(other.LocalAddr(), other)
		}

		c := raft.DefaultConfig()
		c.LocalID, c.Logger = conf.Servers[i].ID, hclog.NewNullLogger()
		c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = consensus.ElectionTimeout, consensus.ElectionTimeout, consensus.ElectionTimeout

		if i > 0 { // the first stands for election first
			c.HeartbeatTimeout, c.ElectionTimeout = 4*consensus.ElectionTimeout, 4*consensus.ElectionTimeout
		}

		store := raft.NewInmemStore()
		snaps := raft.NewInmemSnapshotStore()
		var on raft.Transport = trans
		if i == 0 {
			on = lead
		}
		if err := raft.BootstrapCluster(c, store, store, snaps, on, conf); err != nil {
			t.Fatal(err)
		}

		r, err := raft.NewRaft(c, noFSM{}, store, store, snaps, on)
		if err != nil {
			t.Fatal(err)
		}

		rafts = append(rafts, r)
	}

	t.Cleanup(func() {
		for _, r := range rafts {
			if err := r.Shutdown().Error(); err != nil {
				t.Error(err)
			}
		}
	})

	testenv.Until(t, "the first leads", func() bool { return rafts[0].State() == raft.Leader })
	return rafts, lead
}

// A member that does not answer a leadership transfer gets no second attempt in the same term. A
// second attempt would wedge Raft: after losing and regaining leadership it would refuse
// everything.
func TestUnansweredTransfer(t *testing.T) {
	rafts, trans := bareRaft(t)
	r, to := rafts[0], raft.Server{ID: "m2", Address: "m2"}
	trans.silent.Store(true)

	if err := r.Apply([]byte("an entry that the silent one lacks"), consensus.ProposeTimeout).Error(); err != nil {
		t.Fatal(err)
	}

	testenv.Until(t, "an append waits for the silent member", func() bool { return trans.asked.Load() > 0 })
	var passing transfers
	if err := passing.attempt(bare{r}, to); err == nil {
		t.Fatal("the lead passed to a silent member")
	}

	term := r.CurrentTerm()
	for range 2 {
		if err := passing.attempt(bare{r}, to); r.CurrentTerm() == term && !errors.Is(err, errUnanswered) {
			t.Fatalf("a second attempt in term %d: %v", term, err)
		}
	}

	trans.cut.Store(true)
	testenv.Until(t, "the lead is lost", func() bool { return r.State() != raft.Leader })
	trans.silent.Store(false)
	trans.cut.Store(false)
	close(trans.answer)

	testenv.Until(t, "it leads again, and takes entries", func() bool {
		return r.State() == raft.Leader && r.Apply([]byte("another"), time.Second).Error() == nil
	})

	if !passing.may(bare{r}, to.ID) {
		t.Error("the member gets no attempt in a later term")
	}
}

// bare is Raft without a consensus.Server.
type bare struct{ *raft.Raft }

func (b bare) TransferLead(to raft.Server) error {
	return b.LeadershipTransferToServer(to.ID, to.Address).Error()
}
