package raftstore

import (
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// stubborn follows a leader, but refuses some of what it is sent.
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
func testStream(t *testing.T, ca *testCA, name string) *raftStream {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	conf := ca.issue(roleNode, name)
	p := newPort(ln, conf, ca.cluster.String(), nil, testLogger(t))
	p.server.set(raft.ServerID(name + "/" + ca.cluster.String()))
	t.Cleanup(func() { _ = p.close() })
	s := newRaftStream(p.raft, conf, ln.Addr().String(), raftStallMax)
	t.Cleanup(s.shut)
	return s
}

// nothing is an FSM without state.
type nothing struct{}

func (nothing) Apply(*raft.Log) any                 { return nil }
func (nothing) Snapshot() (raft.FSMSnapshot, error) { return nil, errors.New("nothing to keep") }
func (nothing) Restore(r io.ReadCloser) error       { return r.Close() }

// TestRefusalsDoNotStopReplication has a follower refuse entries again and again while more are under way: it is sent
// others afterwards, and the leader can be shut down.
func TestRefusalsDoNotStopReplication(t *testing.T) {
	ca := newTestCA(t)
	log := raftLogger(testLogger(t))
	own, other := testStream(t, ca, "n1"), testStream(t, ca, "n2")
	follower := &stubborn{transport: newRaftTransport(other, nil, log)}
	stop, done := make(chan struct{}), make(chan struct{})
	go follower.follow(stop, done)
	t.Cleanup(func() {
		close(stop)
		<-done
		_ = follower.transport.Close()
	})

	conf := raft.DefaultConfig()
	conf.LocalID, conf.Logger, conf.CommitTimeout = "n1", log, time.Millisecond
	store, transport := raft.NewInmemStore(), newRaftTransport(own, nil, log)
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
					_ = r.Barrier(time.Second).Error() // refused before it leads
				}
			}
		})
	}
	eventually(t, "entries follow after 50 refusals", func() bool { return follower.refused.Load() >= 50 })
	close(enough)
	wg.Wait() // Raft answers nothing that is asked while it is shut down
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

// halfSnapshot lets a peer begin to send the node a snapshot and go silent, and returns when the node waits for the rest.
func halfSnapshot(t *testing.T, c *testCluster, n *Node) {
	t.Helper()
	stream := testStream(t, c.ca, n.Name()) // only members speak Raft
	sender := newRaftTransport(stream, nil, raftLogger(testLogger(t)))
	rest, silent := io.Pipe()
	var wg sync.WaitGroup
	t.Cleanup(func() {
		_ = silent.Close()
		stream.shut()
		wg.Wait()
		_ = sender.Close()
	})
	req := &raft.InstallSnapshotRequest{
		RPCHeader:       raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("n9"), Addr: []byte(sender.LocalAddr())},
		SnapshotVersion: raft.SnapshotVersionMax, Term: 1000, LastLogIndex: 1 << 20, LastLogTerm: 999, Size: 64 << 20,
		Configuration: raft.EncodeConfiguration(raft.Configuration{}),
	}
	wg.Go(func() {
		err := sender.InstallSnapshot(raft.ServerID(n.ID()), raft.ServerAddress(n.Address()), req, &raft.InstallSnapshotResponse{}, rest)
		if err == nil {
			t.Error("half a snapshot is installed")
		}
	})
	eventually(t, "the node takes the snapshot", func() bool { return n.LeaderAddress() == string(sender.LocalAddr()) })
}

// TestCloseInTheMiddleOfASnapshot closes a node that waits for the rest of a snapshot whose sender is silent.
func TestCloseInTheMiddleOfASnapshot(t *testing.T) {
	c := newTestCluster(t)
	opt := c.options("n1")
	opt.raftStall = 24 * time.Hour
	n := c.openWith("n1", opt)
	eventually(t, "leads", n.Leading)
	halfSnapshot(t, c, n)
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		c.stop("n1")
	}()
	select {
	case <-closed:
	case <-time.After(2 * time.Minute):
		t.Fatal("the node does not close")
	}
}

// TestSilentSenderOfASnapshot has a node wait for the rest of a snapshot no longer than it must: it votes, and leads, again.
func TestSilentSenderOfASnapshot(t *testing.T) {
	c := newTestCluster(t)
	opt := c.options("n1")
	opt.raftStall = 100 * time.Millisecond
	n := c.openWith("n1", opt)
	eventually(t, "leads", n.Leading)
	halfSnapshot(t, c, n)
	eventually(t, "leads again", n.Leading)
}
