package consensus

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/raftdisk"
	"github.com/weirstor/weir/target/shell"
)

// inspectingTransport wraps Raft's transport, so that the Server can inspect incoming requests
// before Raft handles them.
type inspectingTransport struct {
	*raft.NetworkTransport
	server      *Server
	rpcs        chan raft.RPC
	ctx         context.Context
	cancel      context.CancelFunc
	stopped     sync.WaitGroup
	heartbeatMu sync.RWMutex // read-locked while a heartbeat is handled
}

var _ raft.WithPreVote = (*inspectingTransport)(nil)

// newInspectingTransport starts consuming requests from t, until stop is called.
func newInspectingTransport(s *Server, t *raft.NetworkTransport) *inspectingTransport {
	h := &inspectingTransport{NetworkTransport: t, server: s, rpcs: make(chan raft.RPC)}
	h.ctx, h.cancel = context.WithCancel(context.Background())
	h.stopped.Go(h.run)
	return h
}

// Consumer implements raft.Transport.
func (h *inspectingTransport) Consumer() <-chan raft.RPC { return h.rpcs }

// RequestVote implements raft.Transport.
func (h *inspectingTransport) RequestVote(id raft.ServerID, at raft.ServerAddress, m *raft.RequestVoteRequest, r *raft.RequestVoteResponse) error {
	if err := h.server.mayElect(m.LastLogTerm, m.LastLogIndex); err != nil {
		return err
	}
	return h.NetworkTransport.RequestVote(id, at, m, r)
}

// RequestPreVote implements raft.WithPreVote.
func (h *inspectingTransport) RequestPreVote(id raft.ServerID, at raft.ServerAddress, m *raft.RequestPreVoteRequest, r *raft.RequestPreVoteResponse) error {
	if err := h.server.mayElect(m.LastLogTerm, m.LastLogIndex); err != nil {
		return err
	}
	return h.NetworkTransport.RequestPreVote(id, at, m, r)
}

// SetHeartbeatHandler implements raft.Transport. Raft handles heartbeats on the transport's
// goroutines and does not wait for them at shutdown, when its log may be closed. The wrapper lets
// stop wait for them.
func (h *inspectingTransport) SetHeartbeatHandler(handle func(raft.RPC)) {
	h.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		h.heartbeatMu.RLock()
		defer h.heartbeatMu.RUnlock()
		if h.ctx.Err() != nil {
			rpc.Respond(nil, raft.ErrTransportShutdown)
			return
		}
		handle(rpc)
	})
}

// stop stops consuming requests and waits for heartbeats in progress.
func (h *inspectingTransport) stop() {
	h.cancel()
	h.stopped.Wait()
	h.heartbeatMu.Lock()
	defer h.heartbeatMu.Unlock()
}

func (h *inspectingTransport) run() {
	for {
		select {
		case rpc := <-h.NetworkTransport.Consumer():
			if err := h.server.inspect(rpc.Command); err != nil {
				rpc.Respond(nil, err)
				continue
			}
			select {
			case h.rpcs <- rpc:
			case <-h.ctx.Done():
				return
			}
		case <-h.ctx.Done():
			return
		}
	}
}

// inspect inspects a request before Raft handles it. Returning an error rejects the request.
func (s *Server) inspect(command any) error {
	switch m := command.(type) {
	case *raft.AppendEntriesRequest:
		if r := s.addresses.raft.Load(); r != nil && m.Term < r.CurrentTerm() {
			return nil // Raft refuses it
		}
		if err := s.checkDiverged(m); err != nil {
			return err
		}
		s.progress.observe(m, s.wal)
	case *raft.RequestVoteRequest:
		return s.mayElect(m.LastLogTerm, m.LastLogIndex)
	case *raft.RequestPreVoteRequest:
		return s.mayElect(m.LastLogTerm, m.LastLogIndex)
	case *raft.InstallSnapshotRequest:
		s.fsm.installing.Store(m.LastLogIndex)
	}

	return nil
}

// termAt returns the term of the entry at index, taken from the request or else from the local log.
// It returns 0 if the term is unknown.
func termAt(index uint64, m *raft.AppendEntriesRequest, log *raftdisk.Store) uint64 {
	if index == m.PrevLogEntry {
		return m.PrevLogTerm
	}
	if index > m.PrevLogEntry {
		if i := index - m.PrevLogEntry - 1; i < uint64(len(m.Entries)) {
			return m.Entries[i].Term
		}
		return 0
	}
	return storedTerm(index, log)
}

func storedTerm(index uint64, log *raftdisk.Store) uint64 {
	var l raft.Log
	if err := log.GetLog(index, &l); err != nil {
		return 0
	}
	return l.Term
}

// ErrDiverged means that the logs have diverged: the other nodes have lost entries that this node
// knows to be committed. Raft rules this out, unless a node was restored to an earlier state and
// then voted.
var ErrDiverged = errors.New(shell.Steps(
	shell.Step("the cluster has lost entries that this node had committed, because another node was restored to an earlier state; "+
		"nothing is changed here. To continue with this node's data, stop the other nodes, and here run", "weir provider recover --force"),
	shell.Step("then empty their data directories and let them join. To continue with their data, on one of them run", "weir cluster remove NAME"),
	"then empty this node's data directory and let it join again"))

// checkDiverged returns ErrDiverged if the leader's log conflicts with committed entries of this
// node, which Raft would otherwise truncate. Once it has done so, it returns ErrDiverged for all
// later requests.
func (s *Server) checkDiverged(m *raft.AppendEntriesRequest) error {
	if _, err := s.Applied(); errors.Is(err, ErrDiverged) {
		return err
	}

	agreed := s.wal.Committed()
	for i := m.PrevLogEntry; i > 0 && i <= min(agreed, m.PrevLogEntry+uint64(len(m.Entries))); i++ {
		theirs, ours := termAt(i, m, s.wal), storedTerm(i, s.wal)
		if ours != 0 && theirs != ours {
			err := fmt.Errorf("entry %d was committed in term %d, but node %s has one of term %d: %w", i, ours, port.NodeName(raft.Server{ID: raft.ServerID(m.ID)}), theirs, ErrDiverged)
			s.log.Error("this node has stopped following the leader", "err", err)
			s.fsm.fail(err)
			return err
		}
	}

	return nil
}
