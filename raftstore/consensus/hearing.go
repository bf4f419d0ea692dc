package consensus

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/raftdisk"
)

// hearing is Raft's transport; what others send passes here before Raft acts on it.
type hearing struct {
	*raft.NetworkTransport
	server  *Server
	rpcs    chan raft.RPC
	ctx     context.Context
	cancel  context.CancelFunc
	stopped sync.WaitGroup
	beating sync.RWMutex // locked for reading by heartbeats
}

var _ raft.WithPreVote = (*hearing)(nil)

// hear begins to take what comes in over t, until stop.
func hear(s *Server, t *raft.NetworkTransport) *hearing {
	h := &hearing{NetworkTransport: t, server: s, rpcs: make(chan raft.RPC)}
	h.ctx, h.cancel = context.WithCancel(context.Background())
	h.stopped.Go(h.run)
	return h
}

// Consumer implements raft.Transport.
func (h *hearing) Consumer() <-chan raft.RPC { return h.rpcs }

// RequestVote implements raft.Transport.
func (h *hearing) RequestVote(id raft.ServerID, at raft.ServerAddress, m *raft.RequestVoteRequest, r *raft.RequestVoteResponse) error {
	if err := h.server.mayElect(m.LastLogTerm, m.LastLogIndex); err != nil {
		return err
	}
	return h.NetworkTransport.RequestVote(id, at, m, r)
}

// RequestPreVote implements raft.WithPreVote.
func (h *hearing) RequestPreVote(id raft.ServerID, at raft.ServerAddress, m *raft.RequestPreVoteRequest, r *raft.RequestPreVoteResponse) error {
	if err := h.server.mayElect(m.LastLogTerm, m.LastLogIndex); err != nil {
		return err
	}
	return h.NetworkTransport.RequestPreVote(id, at, m, r)
}

// SetHeartbeatHandler implements raft.Transport. Raft handles heartbeats in goroutines of the transport, which it does not wait for when it is
// shut down; its log may be closed then.
func (h *hearing) SetHeartbeatHandler(handle func(raft.RPC)) {
	h.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		h.beating.RLock()
		defer h.beating.RUnlock()
		if h.ctx.Err() != nil {
			rpc.Respond(nil, raft.ErrTransportShutdown)
			return
		}
		handle(rpc)
	})
}

// stop returns when nothing that was sent is being handled any more.
func (h *hearing) stop() {
	h.cancel()
	h.stopped.Wait()
	h.beating.Lock()
	defer h.beating.Unlock()
}

func (h *hearing) run() {
	for {
		select {
		case rpc := <-h.NetworkTransport.Consumer():
			if err := h.server.heed(rpc.Command); err != nil {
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

// heed learns from a request before Raft carries it out; an error refuses it.
func (s *Server) heed(command any) error {
	switch m := command.(type) {
	case *raft.AppendEntriesRequest:
		if r := s.where.raft.Load(); r != nil && m.Term < r.CurrentTerm() {
			return nil // Raft refuses it
		}
		if err := s.parted(m); err != nil {
			return err
		}
		s.present.hear(m, s.wal)
	case *raft.RequestVoteRequest:
		return s.mayElect(m.LastLogTerm, m.LastLogIndex)
	case *raft.RequestPreVoteRequest:
		return s.mayElect(m.LastLogTerm, m.LastLogIndex)
	case *raft.InstallSnapshotRequest:
		s.fsm.installing.Store(m.LastLogIndex)
	}
	return nil
}

// termAt returns the term of an entry that a request brings, or refers to, or that is in the log; 0: not known.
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

// ErrParted says that the other nodes have lost what this one knows to be committed. With Raft that can not be, unless a node
// was put back to an earlier state and voted as if nothing had happened.
var ErrParted = errors.New("the cluster has lost what it had agreed on with this node: another node was put back to an earlier state. Nothing is changed here. " +
	"To go on with what this node has: stop the others, weir provider recover --force here, empty the others and let them join. " +
	"To go on with what the others have: weir cluster remove this node, empty its folder, let it join again")

// parted returns ErrParted when a leader's log differs from this node's where that is committed; then, and afterwards. Raft would take the
// committed entries off.
func (s *Server) parted(m *raft.AppendEntriesRequest) error {
	if _, err := s.Applied(); errors.Is(err, ErrParted) {
		return err
	}
	agreed := s.wal.Agreed()
	for i := m.PrevLogEntry; i > 0 && i <= min(agreed, m.PrevLogEntry+uint64(len(m.Entries))); i++ {
		theirs, ours := termAt(i, m, s.wal), storedTerm(i, s.wal)
		if ours != 0 && theirs != ours {
			err := fmt.Errorf("%w (entry %d was agreed on in term %d, node %s has one of term %d)", ErrParted, i, ours, port.NodeName(raft.Server{ID: raft.ServerID(m.ID)}), theirs)
			s.log.Error("this node follows no more", "err", err)
			s.fsm.fail(err)
			return err
		}
	}
	return nil
}
