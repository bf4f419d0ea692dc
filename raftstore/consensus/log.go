package consensus

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/raftdisk"
)

// openLog opens Raft's log and votes. A server ID is valid only together with them. A node that
// lost them but kept its ID could vote twice, or help elect a leader that lacks entries which the
// node had acknowledged. Such a node therefore gets a new ID and rejoins with its existing packs,
// and so does one whose files are damaged. If it knows no node to join, openLog returns ErrLostRaft
// or raftdisk.ErrDamaged.
func (s *Server) openLog() error {
	if _, err := os.Stat(s.dataDir.Path(votesFile)); errors.Is(err, fs.ErrNotExist) && !s.dataDir.fresh {
		if err := s.renew(); err != nil {
			return err
		}
	}

	lost, err := s.openRaftDisk()
	if errors.Is(err, raftdisk.ErrDamaged) && !s.alone() {
		s.log.Error("Raft's files are damaged; this node rejoins its cluster", "err", err)
		s.dataDir.raftDamaged, lost, err = true, true, nil
	}

	if err == nil && lost && (!s.dataDir.fresh || s.dataDir.raftDamaged) {
		if err = s.renew(); err == nil {
			_, err = s.openRaftDisk()
		}
	}

	if err != nil {
		return err
	}
	return storeIdentity(s.wal, s.dataDir.Identity)
}

// votesFile is the file in which the Raft log stores its segment table and votes.
const votesFile = "raft/log/wal-meta.db"

// openRaftDisk opens Raft's log and reports whether part of the log or of the snapshots is missing.
func (s *Server) openRaftDisk() (lost bool, err error) {
	log := raftLogger(s.log)
	s.wal, err = raftdisk.Open(raftdisk.Options{
		Dir:          s.dataDir.Path("raft/log"),
		SegmentBytes: s.opt.SegmentBytes,
		Spare:        s.opt.Spare,
		Logger:       log,
		Fault:        s.opt.Fault,
	})
	if err != nil {
		return false, err
	}

	snaps, err := raft.NewFileSnapshotStoreWithLogger(s.dataDir.Path("raft"), snapshotsKept, log)
	if err != nil {
		return false, fmt.Errorf("raft snapshots: %w", err)
	}
	if err := s.checkStoredIdentity(); err != nil {
		return false, err
	}

	covered, err := s.checkSnapshots(snaps)
	if err == nil {
		err = s.wal.Check(covered)
	}
	if err != nil {
		return false, err
	}
	return partLost(s.wal, snaps)
}

// alone reports whether the node knows no other node through which it could rejoin its cluster.
func (s *Server) alone() bool { return s.opt.Bootstrap || len(s.opt.Join) == 0 }

// partLost reports whether Raft's store is incomplete: it has neither an identity nor entries
// (older builds stored only entries), it has lost its only snapshot, or there is a gap between the
// newest snapshot and the start of the log.
func partLost(wal *raftdisk.Store, snaps raft.SnapshotStore) (bool, error) {
	id, err := wal.Get(identityKey)
	if err != nil {
		return false, err
	}

	first, err := wal.FirstIndex()
	if err != nil {
		return false, err
	}

	kept, err := snaps.List() // newest first
	covered := uint64(0)
	if len(kept) > 0 {
		covered = kept[0].Index
	}
	if first == 0 {
		return len(id) == 0 || covered == 0 && wal.Committed() > 0, err
	}
	return first > covered+1, err
}

// renew gives a new server ID to a directory that has lost its votes. It returns ErrLostRaft if the
// node has data but knows no node to join.
func (s *Server) renew() error {
	if wal := s.wal; wal != nil {
		s.wal = nil
		if err := wal.Close(); err != nil {
			return err
		}
	}

	there, err := s.dataDir.HasRaftState()
	if err != nil {
		return err
	}
	if s.alone() && (there || !s.hooks.Empty()) {
		return fmt.Errorf("%s: %w", s.dataDir.Path("raft"), ErrLostRaft)
	}
	if err := s.dataDir.resetIdentity(); err != nil {
		return err
	}

	if there {
		s.opt.Repaired(fmt.Sprintf("The files in %s were damaged or incomplete. They were moved aside, and the node rejoins its cluster with its stored data.",
			s.dataDir.Path("raft")))
	}

	return nil
}

// resetIdentity moves Raft's files aside and gives the directory a new identity.
func (d *DataDir) resetIdentity() error {
	if err := d.moveRaftAside(); err != nil {
		return err
	}
	was := d.Identity.Server()
	d.Identity.ID, d.fresh, d.raftDamaged = ident.NewUUID(), true, false
	if err := WriteIdentity(d.dir, d.Identity); err != nil {
		return err
	}
	d.log.Warn("this node has lost Raft's log or votes: it rejoins its cluster as a new server", "was", was, "is", d.Identity.Server())
	return nil
}
