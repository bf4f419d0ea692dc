package consensus

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/raftstore/raftdisk"
)

// checkSnapshots returns the index of the newest intact snapshot, or 0 if there is none. It removes newer, damaged snapshots if
// the log can replace them, and otherwise returns raftdisk.ErrDamaged.
func (s *Server) checkSnapshots(snaps raft.SnapshotStore) (covered uint64, err error) {
	kept, err := snaps.List() // newest first
	if err != nil {
		return 0, fmt.Errorf("raft snapshots: %w", err)
	}
	var damage error
	intact := 0
	for ; intact < len(kept); intact++ {
		err := checkSnapshot(snaps, kept[intact])
		if err == nil {
			covered = kept[intact].Index
			break
		}
		if !durable.MeansDamage(err) {
			return 0, fmt.Errorf("raft snapshots: %w", err)
		}
		damage = errors.Join(damage, fmt.Errorf("%s: %w", s.snapshotPath(kept[intact]), err))
	}
	if damage == nil {
		return covered, nil
	}
	first, err1 := s.wal.FirstIndex()
	last, err2 := s.wal.LastIndex()
	if err := errors.Join(err1, err2); err != nil {
		return 0, err
	}
	if first == 0 || first > covered+1 || last < kept[0].Index {
		return 0, fmt.Errorf("%w: %w; %s", raftdisk.ErrDamaged, damage, raftdisk.Advice)
	}
	for _, m := range kept[:intact] {
		if _, err := os.Stat(s.snapshotPath(m)); err != nil { // its name is damaged, so Raft would keep finding it
			return 0, fmt.Errorf("%w: %w; %s", raftdisk.ErrDamaged, damage, raftdisk.Advice)
		}
		if err := os.RemoveAll(s.snapshotPath(m)); err != nil {
			return 0, err
		}
	}
	s.opt.Repaired(fmt.Sprintf("A damaged snapshot of the cluster's metadata was removed. Raft's log replaces it, so nothing is lost: %v", damage))
	return covered, nil
}

func (s *Server) snapshotPath(m *raft.SnapshotMeta) string {
	return filepath.Join(s.dataDir.Path("raft/snapshots"), filepath.Base(m.ID))
}

// checkSnapshot verifies the checksum of a snapshot's state. Its description has no checksum, but the ID repeats the term and
// the index.
func checkSnapshot(snaps raft.SnapshotStore, m *raft.SnapshotMeta) error {
	if !strings.HasPrefix(m.ID, fmt.Sprintf("%d-%d-", m.Term, m.Index)) {
		return fmt.Errorf("its description has term %d and index %d", m.Term, m.Index)
	}
	_, state, err := snaps.Open(m.ID)
	if err != nil {
		return err
	}
	return state.Close()
}
