package port

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/port/porttest"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/tests/testenv"
)

// stubborn is a follower that rejects some of the leader's entries.
type stubborn struct {
	transport *raft.NetworkTransport
	appended  atomic.Int64 // requests with entries
	refused   atomic.Int64
}

// follow answers requests until stop is closed, and closes done.
func (s *stubborn) follow(stop, done chan struct{}) {
	defer close(done)

	last := uint64(0)
	for {
		select {
		case <-stop:
			return
		case rpc := <-s.transport.Consumer():
			req, ok := rpc.Command.(*raft.AppendEntriesRequest)
			if !ok {
				rpc.Respond(nil, errors.New("only follows"))
				continue
			}
			last = s.answer(rpc, req, last)
		}
	}
}

func (s *stubborn) answer(rpc raft.RPC, req *raft.AppendEntriesRequest, last uint64) uint64 {
	resp := &raft.AppendEntriesResponse{Term: req.Term, Success: true, NoRetryBackoff: true}
	if n := len(req.Entries); n > 0 && s.appended.Add(1)%5 == 0 {
		resp.Success = false
		s.refused.Add(1)
	} else if n > 0 {
		last = req.Entries[n-1].Index
	}
	resp.LastLog = last
	rpc.Respond(resp, nil)
	return last
}

// testStream returns the stream of a node on a port of its own.
func testStream(t *testing.T, ca *porttest.CA, name string) *RaftStream {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	conf := ca.Issue(rights.Node, name)
	p := New(ln, conf, ca.Cluster.String(), nil, slog.New(slog.DiscardHandler))
	p.SetServerID(raft.ServerID(name + "/" + ca.Cluster.String()))
	t.Cleanup(func() { _ = p.Close() })

	s := NewRaftStream(p.Raft, conf, ln.Addr().String(), RaftStallMax, nil)
	t.Cleanup(s.Shutdown)
	return s
}

// nothing is an FSM without state.
type nothing struct{}

func (nothing) Apply(*raft.Log) any { return nil }

func (nothing) Snapshot() (raft.FSMSnapshot, error) { return nil, errors.New("nothing to keep") }

func (nothing) Restore(r io.ReadCloser) error { return r.Close() }

// TestRefusalsDoNotStopReplication has a follower repeatedly reject entries while more are in
// flight. Replication must continue, and the leader must be able to shut down.
//
//weir:race-soak-only
func TestRefusalsDoNotStopReplication(t *testing.T) {
	ca := porttest.NewCA(t)
	log := hclog.NewNullLogger()
	own, other := testStream(t, ca, "n1"), testStream(t, ca, "n2")
	follower := &stubborn{transport: NewRaftTransport(other, nil, log)}
	stop, done := make(chan struct{}), make(chan struct{})
	go follower.follow(stop, done)

	t.Cleanup(func() {
		close(stop)
		<-done
		_ = follower.transport.Close()
	})

	conf := raft.DefaultConfig()
	conf.LocalID, conf.Logger, conf.CommitTimeout = "n1", log, time.Millisecond
	store, transport := raft.NewInmemStore(), NewRaftTransport(own, nil, log)
	members := raft.Configuration{Servers: []raft.Server{
		{ID: "n1", Address: transport.LocalAddr()},
		{ID: "n2", Address: follower.transport.LocalAddr(), Suffrage: raft.Nonvoter},
	}}

	snaps := raft.NewInmemSnapshotStore()
	if err := raft.BootstrapCluster(conf, store, store, snaps, transport, members); err != nil {
		t.Fatal(err)
	}

	r, err := raft.NewRaft(conf, nothing{}, store, store, snaps, transport)
	if err != nil {
		t.Fatal(err)
	}

	var wg sync.WaitGroup
	enough := make(chan struct{})
	for range 4 {
		wg.Go(func() {
			for {
				select {
				case <-enough:
					return
				default:
					_ = r.Barrier(time.Second).Error() // fails until it is the leader
				}
			}
		})
	}

	testenv.Until(t, "entries follow after 50 refusals", func() bool { return follower.refused.Load() >= 50 })
	close(enough)
	wg.Wait() // Raft never answers requests made during shutdown
	ended := make(chan error, 1)
	go func() { ended <- r.Shutdown().Error() }()

	select {
	case err := <-ended:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(2 * time.Minute):
		t.Error("Raft does not shut down")
	}
}

// The Raft transport rejects a node that answers at another node's address, or whose server ID has
// changed.
func TestDialMeetsWhoWasMeant(t *testing.T) {
	ca := porttest.NewCA(t)
	own, other := testStream(t, ca, "n1"), testStream(t, ca, "n2")
	for name, want := range map[string]bool{
		"":                                     true,
		"n2/" + ca.Cluster.String() + "@":      true,
		"n3/" + ca.Cluster.String() + "@":      false,
		"n2/" + ident.NewUUID().String() + "@": false,
	} {
		conn, err := own.Dial(raft.ServerAddress(name+other.Addr().String()), 0)
		if (err == nil) != want {
			t.Errorf("%q: %v", name, err)
		}
		if err == nil {
			_ = conn.Close()
		}
	}
}
