package consensus

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// Members lists the servers of the newest configuration.
func (s *Server) Members() []raft.Server {
	f := s.core.GetConfiguration()
	if err := f.Error(); err != nil {
		return nil
	}
	return f.Configuration().Servers
}

// Voters lists the voting members.
func (s *Server) Voters() []raft.Server {
	var l []raft.Server
	for _, m := range s.Members() {
		if m.Suffrage == raft.Voter {
			l = append(l, m)
		}
	}
	return l
}

// Node returns the member with a name, or rpc.ErrUnknown.
func (s *Server) Node(name string) (meta.Node, error) {
	node, ok := Try(s, func(st *meta.State) (meta.Node, bool) { return st.Members.Named(name) })
	if !ok {
		return node, fmt.Errorf("%w: node %q", rpc.ErrUnknown, name)
	}
	return node, nil
}

// Addresses returns the current addresses of the members, starting with this node's.
func (s *Server) Addresses() []string {
	l := []string{s.Address()}
	for _, node := range s.Nodes() {
		if node.ID != s.ID() {
			l = append(l, string(s.addresses.of(raft.ServerID(node.ID), raft.ServerAddress(node.Address))))
		}
	}
	return l
}

// ElectSelf starts an election without waiting for the timeout. It is for a node that is the only
// voter, and so cannot have another leader.
func (s *Server) ElectSelf() {
	header := raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax,
		ID:              []byte(s.ID()),
		Addr:            []byte(s.Address()),
	}
	self := raft.ServerAddress(s.port.Raft.Addr().String())
	err := s.transport.TimeoutNow("", self, &raft.TimeoutNowRequest{RPCHeader: header}, &raft.TimeoutNowResponse{})
	if err != nil {
		s.log.Debug("electing the only voter", "err", err) // Raft holds the election anyway after the timeout
	}
}

// settleTime is how long Raft's goroutines are given to settle before and after an address change.
const settleTime = 50 * time.Millisecond

// PauseTraffic blocks Raft's traffic to a member whose address is about to change. resume waits for
// the change and then unblocks the traffic. This avoids a data race in hashicorp/raft v1.7.3, which
// reads the member without locking when a response from it arrives.
func (s *Server) PauseTraffic(node meta.Node) (resume func()) {
	release := s.stream.Block(node.Name)
	_ = backoff.Sleep(s.ctx, settleTime) // if the node is closing, no address will change

	return func() {
		defer release()
		for deadline := time.Now().Add(ProposeTimeout); time.Now().Before(deadline); {
			m, ok := s.addresses.member(raft.ServerID(node.ID))
			changed := !ok || string(m.Address) == node.Address
			if backoff.Sleep(s.ctx, settleTime) != nil || changed || !s.Elected() {
				return
			}
		}
	}
}

// Isolated reports whether the node's list of members may be outdated, because it is empty or no
// leader has been in contact for IsolatedAfter.
func (s *Server) Isolated() bool {
	return len(s.Members()) == 0 || !s.Elected() && min(time.Since(s.began), time.Since(s.core.LastContact())) > IsolatedAfter
}

// IsolatedAfter is how long a node may be without a leader before it stops trusting its list of
// members.
const IsolatedAfter = 5 * time.Second

// ReportedAddresses returns the addresses that other nodes have reported, which may be missing from
// the Raft configuration.
func (s *Server) ReportedAddresses() []string { return s.addresses.all() }

// Core returns the underlying Raft instance, so that package members can change its configuration.
func (s *Server) Core() *raft.Raft { return s.core }

// Nodes returns the members recorded in the State.
func (s *Server) Nodes() []meta.Node {
	return View(s, func(st *meta.State) []meta.Node { return st.Members.All() })
}
