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

// Addresses lists where the members answer, this one first.
func (s *Server) Addresses() []string {
	l := []string{s.Address()}
	for _, node := range s.Nodes() {
		if node.ID != s.ID() {
			l = append(l, string(s.where.of(raft.ServerID(node.ID), raft.ServerAddress(node.Address))))
		}
	}
	return l
}

// ElectSelf skips the wait for a leader that can not be: this node is the only voter.
func (s *Server) ElectSelf() {
	header := raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax,
		ID:              []byte(s.ID()),
		Addr:            []byte(s.Address()),
	}
	self := raft.ServerAddress(s.port.Raft.Addr().String())
	err := s.transport.TimeoutNow("", self, &raft.TimeoutNowRequest{RPCHeader: header}, &raft.TimeoutNowResponse{})
	if err != nil {
		s.log.Debug("electing the only voter", "err", err) // Raft does so by itself, only later
	}
}

// calmTime is how long Raft's goroutines get to calm down before and after an address changes.
const calmTime = 50 * time.Millisecond

// Quiet lets Raft send nothing to a member whose address is about to change, until resume has seen the change:
// hashicorp/raft v1.7.3 reads the member without its lock when an answer of it comes in.
func (s *Server) Quiet(node meta.Node) (resume func()) {
	release := s.stream.Block(node.Name)
	_ = backoff.Sleep(s.ctx, calmTime) // a node that closes changes no address
	return func() {
		defer release()
		for deadline := time.Now().Add(ProposeTimeout); time.Now().Before(deadline); {
			m, ok := s.where.member(raft.ServerID(node.ID))
			changed := !ok || string(m.Address) == node.Address
			if backoff.Sleep(s.ctx, calmTime) != nil || changed || !s.Elected() {
				return
			}
		}
	}
}

// Adrift reports whether the node has reason to doubt its own list of members.
func (s *Server) Adrift() bool {
	return len(s.Members()) == 0 || !s.Elected() && min(time.Since(s.began), time.Since(s.core.LastContact())) > AdriftAfter
}

// AdriftAfter is how long a node hears no leader before it doubts its own list of members.
const AdriftAfter = 5 * time.Second

// HeardAt lists addresses at which nodes are said to answer, beside those of the configuration.
func (s *Server) HeardAt() []string { return s.where.heard() }

// Core returns Raft itself, for package members, which changes its configuration.
func (s *Server) Core() *raft.Raft { return s.core }

// Nodes lists the members that the State has.
func (s *Server) Nodes() []meta.Node {
	return View(s, func(st *meta.State) []meta.Node { return st.Members.All() })
}
