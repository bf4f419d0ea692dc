package consensus

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/raftstore/raftdisk"
)

// termKey is where Raft keeps the current term.
var termKey = []byte("CurrentTerm")

// ErrLostRaft means that a data directory has lost its Raft state. Starting a new cluster in it
// would delete its points.
var ErrLostRaft = errors.New("the cluster's metadata is missing or incomplete; " + raftdisk.Advice)

// bootstrap bootstraps a cluster with this node as its only member, unless the directory already
// has log entries or a snapshot. Raft stores the first term before the entry that lists the
// members. Power loss between the two leaves a term without members, which Raft mistakes for an
// existing cluster and waits on forever. found therefore resets the term first.
func (s *Server) bootstrap(conf *raft.Config, snaps raft.SnapshotStore) error {
	if there, err := hasRaftState(s.wal, snaps); err != nil || there {
		return err
	}
	if !s.hooks.Empty() {
		return fmt.Errorf("%s: %w", s.dataDir.Path("raft"), ErrLostRaft)
	}
	if err := s.wal.SetUint64(termKey, 0); err != nil {
		return err
	}
	first := raft.Configuration{Servers: []raft.Server{{ID: conf.LocalID, Address: raft.ServerAddress(s.Address())}}}
	return raft.BootstrapCluster(conf, s.wal, s.wal, snaps, s.transport, first)
}

// hasRaftState reports whether there are any log entries or snapshots.
func hasRaftState(log raft.LogStore, snaps raft.SnapshotStore) (bool, error) {
	last, err := log.LastIndex()
	if err != nil {
		return false, err
	}
	kept, err := snaps.List()
	return last > 0 || len(kept) > 0, err
}
