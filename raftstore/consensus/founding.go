package consensus

import (
	"errors"

	"github.com/hashicorp/raft"
)

// termKey is where Raft keeps the current term.
var termKey = []byte("CurrentTerm")

// ErrLostRaft says that a folder has lost what the cluster had agreed on. A new cluster would delete its points.
var ErrLostRaft = errors.New("the folder has lost what its cluster had agreed on, or a part of that: weir provider recover makes a cluster of its points again " +
	"(with --force where something is left of Raft's folder); if other nodes of the cluster run, start this one with --join HOST:PORT of one of them instead of --bootstrap")

// found founds a cluster with this node as its only member, unless the folder has a part of a cluster's log already.
// Raft stores the first term before the entry that names the members. A power loss between the two leaves a term without
// members, which Raft takes for a cluster that was founded and waits for in vain: here it is founded then.
func (s *Server) found(conf *raft.Config, snaps raft.SnapshotStore) error {
	if there, err := agreed(s.wal, snaps); err != nil || there {
		return err
	}
	if !s.hooks.Empty() {
		return ErrLostRaft
	}
	if err := s.wal.SetUint64(termKey, 0); err != nil {
		return err
	}
	first := raft.Configuration{Servers: []raft.Server{{ID: conf.LocalID, Address: raft.ServerAddress(s.Address())}}}
	return raft.BootstrapCluster(conf, s.wal, s.wal, snaps, s.transport, first)
}

// agreed reports whether a log or a snapshot has anything that a cluster has agreed on.
func agreed(log raft.LogStore, snaps raft.SnapshotStore) (bool, error) {
	last, err := log.LastIndex()
	if err != nil {
		return false, err
	}
	kept, err := snaps.List()
	return last > 0 || len(kept) > 0, err
}
