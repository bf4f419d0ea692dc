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

// openLog opens Raft's log and votes. A server's ID stands for them: where they are gone the folder is not that server any more. As it, a node
// would vote a second time, and have a leader elected that lacks what it had said it stored. So it becomes a new server and joins with what its
// packs have, or refuses to start where nobody is known to join. ErrLostRaft.
func (s *Server) openLog() error {
	if _, err := os.Stat(s.folder.Path(votesFile)); errors.Is(err, fs.ErrNotExist) && !s.folder.fresh {
		if err := s.renew(); err != nil {
			return err
		}
	}
	lost, err := s.openRaftDisk()
	if err == nil && lost && !s.folder.fresh {
		if err = s.renew(); err == nil {
			_, err = s.openRaftDisk()
		}
	}
	if err != nil {
		return err
	}
	return keepIdentity(s.wal, s.folder.Identity)
}

// votesFile is where Raft's log keeps its table of segments, and votes.
const votesFile = "raft/log/wal-meta.db"

// openRaftDisk opens Raft's log and reports whether a part of it, or of the snapshots, is gone.
func (s *Server) openRaftDisk() (lost bool, err error) {
	log := raftLogger(s.log)
	s.wal, err = raftdisk.Open(raftdisk.Options{Dir: s.folder.Path("raft/log"), SegmentBytes: s.opt.SegmentBytes,
		Spare: s.opt.Spare, Logger: log, Fault: s.opt.Fault})
	if err != nil {
		return false, err
	}
	snaps, err := raft.NewFileSnapshotStoreWithLogger(s.folder.Path("raft"), snapshotsKept, log)
	if err != nil {
		return false, fmt.Errorf("raft snapshots: %w", err)
	}
	return partLost(s.wal, snaps)
}

// partLost reports whether Raft's store does not know whose it is (builds that did not note that left entries), or begins after what the
// newest snapshot tells.
func partLost(wal *raftdisk.Store, snaps raft.SnapshotStore) (bool, error) {
	id, err := wal.Get(identityKey)
	if err != nil {
		return false, err
	}
	first, err := wal.FirstIndex()
	if err != nil {
		return false, err
	}
	if first == 0 {
		return len(id) == 0, nil
	}
	kept, err := snaps.List() // the newest first
	told := uint64(0)
	if len(kept) > 0 {
		told = kept[0].Index
	}
	return first > told+1, err
}

// renew makes a new server of a folder that has lost its votes. ErrLostRaft: the node knows nobody to join, and has something.
func (s *Server) renew() error {
	if wal := s.wal; wal != nil {
		s.wal = nil
		if err := wal.Close(); err != nil {
			return err
		}
	}
	there, err := s.folder.RaftThere()
	if err != nil {
		return err
	}
	if alone := s.opt.Bootstrap || len(s.opt.Join) == 0; alone && (there || !s.hooks.Empty()) {
		return ErrLostRaft
	}
	return s.folder.becomeNew()
}

// becomeNew gives the folder another identity, and no log.
func (d *Folder) becomeNew() error {
	if err := d.moveRaftAside(); err != nil {
		return err
	}
	was := d.Identity.Server()
	d.Identity.ID, d.fresh = ident.NewUUID(), true
	if err := WriteIdentity(d.dir, d.Identity); err != nil {
		return err
	}
	d.log.Warn("this node has lost Raft's log or votes: it goes on as a new server, and joins its cluster", "was", was, "is", d.Identity.Server())
	return nil
}
