package raftstore

import (
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/tests/testenv"
)

// halfSnapshot has a peer start sending a snapshot and then stall. It returns once the node is
// waiting for the rest.
func halfSnapshot(t *testing.T, c *testCluster, n *Node) {
	t.Helper()
	stream := port.NewRaftStream(port.NewProtocolListener(&net.TCPAddr{}), n.opt.TLS, "127.0.0.1:1", port.RaftStallMax, nil) // only members speak Raft
	sender := port.NewRaftTransport(stream, nil, hclog.NewNullLogger())
	rest, silent := io.Pipe()
	var wg sync.WaitGroup
	t.Cleanup(func() {
		_ = silent.Close()
		stream.Shutdown()
		wg.Wait()
		_ = sender.Close()
	})

	req := &raft.InstallSnapshotRequest{
		RPCHeader: raft.RPCHeader{
			ProtocolVersion: raft.ProtocolVersionMax,
			ID:              []byte("n9"),
			Addr:            []byte(sender.LocalAddr()),
		},
		SnapshotVersion: raft.SnapshotVersionMax,
		Term:            1000,
		LastLogIndex:    1 << 20,
		LastLogTerm:     999,
		Size:            64 << 20,
		Configuration:   raft.EncodeConfiguration(raft.Configuration{}),
	}

	wg.Go(func() {
		err := sender.InstallSnapshot(raft.ServerID(n.ID()), raft.ServerAddress(n.Address()), req, &raft.InstallSnapshotResponse{}, rest)
		if err == nil {
			t.Error("half a snapshot is installed")
		}
	})

	testenv.Until(t, "the node takes the snapshot", func() bool { return n.LeaderAddress() == string(sender.LocalAddr()) })
}

// TestCloseInTheMiddleOfASnapshot closes a node that waits for the rest of a snapshot whose sender
// is silent.
func TestCloseInTheMiddleOfASnapshot(t *testing.T) {
	c := newTestCluster(t)
	opt := c.options("n1")
	opt.raftStall = 24 * time.Hour
	n := c.openWith("n1", opt)
	testenv.Until(t, "leads", n.Leading)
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

// A node stops waiting for a stalled snapshot after a timeout, and then votes and leads again.
func TestSilentSenderOfASnapshot(t *testing.T) {
	c := newTestCluster(t)
	opt := c.options("n1")
	opt.raftStall = 100 * time.Millisecond
	n := c.openWith("n1", opt)
	testenv.Until(t, "leads", n.Leading)
	halfSnapshot(t, c, n)
	testenv.Until(t, "leads again", n.Leading)
}
