package consensus

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/raftdisk"
)

// identityKey is the key under which Raft's stable store keeps the directory's identity, next to
// the votes cast under that identity. It allows node.json to be restored, and prevents a node from
// voting again under another ID.
var identityKey = []byte("WeirIdentity")

// ErrNoIdentity means that a data directory has a cluster's log but does not know which member it
// is. If it started as a new node, it would wait for a leader forever, or vote twice.
var ErrNoIdentity = errors.New("the data directory has lost the node's identity (" + IdentityFile + "); " + raftdisk.Advice)

// storeIdentity stores f in Raft's stable store, or checks that f matches the identity already
// there.
func storeIdentity(stable raft.StableStore, f DirIdentity) error {
	b, err := stable.Get(identityKey)
	if err != nil {
		return err
	}

	if len(b) == 0 {
		if b, err = json.Marshal(f); err != nil {
			return err
		}
		return stable.Set(identityKey, b)
	}

	var kept DirIdentity
	if err := json.Unmarshal(b, &kept); err != nil {
		return fmt.Errorf("identity in Raft's log: %w", err)
	}

	if kept != f {
		return fmt.Errorf("%w: Raft's log belongs to node %s, but %s says %s; remove %s to start as the node of the log",
			port.ErrOptions, kept.Server(), IdentityFile, f.Server(), IdentityFile)
	}

	return nil
}

// checkStoredIdentity returns raftdisk.ErrDamaged if the identity in Raft's stable store is not the
// directory's. Neither copy has a checksum, but the directory's name and cluster have been compared
// with the certificate. If only the IDs differ, either copy may be wrong. Rejoining under a new ID
// is right in both cases; a node that is alone cannot do that, and gets advice from storeIdentity.
func (s *Server) checkStoredIdentity() error {
	b, err := s.wal.Get(identityKey)
	if err != nil || len(b) == 0 {
		return err
	}
	var stored DirIdentity
	own := s.dataDir.Identity
	valid := json.Unmarshal(b, &stored) == nil && !stored.ID.IsZero() && stored.Name == own.Name && stored.Cluster == own.Cluster
	if valid && (stored.ID == own.ID || s.alone()) {
		return nil
	}
	return fmt.Errorf("%w: %s: the node's identity is invalid; %s", raftdisk.ErrDamaged, s.dataDir.Path(votesFile), raftdisk.Advice)
}

// identityFromRaft recovers a directory's identity from Raft's stable store. lost is the error from
// reading the identity file. The result is zero if the directory is new.
func identityFromRaft(dir string, lost error, log *slog.Logger) (f DirIdentity, err error) {
	if !errors.Is(lost, fs.ErrNotExist) && !errors.Is(lost, errIdentityDamaged) {
		return f, lost
	}

	path := filepath.Join(dir, "raft")
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) && errors.Is(lost, fs.ErrNotExist) {
		return f, nil
	}

	wal, err := raftdisk.Open(raftdisk.Options{Dir: filepath.Join(path, "log"), Logger: raftLogger(log)})
	if err != nil {
		return f, fmt.Errorf("%w: %w", errors.Join(lost, err), ErrNoIdentity)
	}
	defer func() { err = errors.Join(err, wal.Close()) }()

	b, err := wal.Get(identityKey)
	if err != nil {
		return f, err
	}
	if len(b) > 0 {
		return f, json.Unmarshal(b, &f)
	}

	snaps, err := raft.NewFileSnapshotStoreWithLogger(path, snapshotsKept, raftLogger(log))
	if err != nil {
		return f, err
	}

	there, err := hasRaftState(wal, snaps)
	if err == nil && (there || errors.Is(lost, errIdentityDamaged)) {
		err = fmt.Errorf("%w: %w", lost, ErrNoIdentity)
	}
	return f, err
}

// checkOwnID returns ErrNoIdentity if the log belongs to a single-node cluster whose member has
// this node's name but another ID. This happens if an older build gave the directory a new identity
// after the identity file was lost, or if the file was restored from a damaged copy.
func (s *Server) checkOwnID() error {
	if all := s.Members(); len(all) == 1 && port.NodeName(all[0]) == s.Name() && all[0].ID != raft.ServerID(s.ID()) && s.alone() {
		return fmt.Errorf("the only member of this node's cluster is %s, but %s says %s: %w", all[0].ID, s.dataDir.Path(IdentityFile), s.ID(), ErrNoIdentity)
	}
	return nil
}
