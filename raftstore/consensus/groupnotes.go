package consensus

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/raftdisk"
	"github.com/weirstor/weir/target/backoff"
)

// GroupNotes is the file in a node's data directory that holds the groups' metadata, as a snapshot
// of meta.State.GroupMetadata. It is outside Raft's directory, so that Recover can use it if that
// directory is lost.
const GroupNotes = "groups"

// notesInterval is the minimum time between two writes of GroupNotes.
const notesInterval = time.Second

// saveNotesLoop rewrites GroupNotes whenever its content changes, and one last time at shutdown. It
// first waits until the node has replayed its own log, because it would otherwise write outdated
// metadata.
func (s *Server) saveNotesLoop() {
	for last := s.core.LastIndex(); !s.hasApplied(last); {
		stopping := backoff.Sleep(s.ctx, 100*time.Millisecond) != nil
		if stopping && !s.hasApplied(last) {
			return
		}
	}

	var noted *meta.State
	var count uint64
	for stopping := false; ; {
		var next *meta.State
		err := s.Wait(s.ctx, func(st *meta.State) (bool, error) {
			if st.Cluster().IsZero() || st == noted && st.MetadataVersion() == count {
				return false, nil
			}
			noted, count, next = st, st.MetadataVersion(), st.GroupMetadata()
			return true, nil
		})
		if err != nil && stopping {
			return
		}
		if err != nil { // a change may have come together with the shutdown
			stopping = true
			continue
		}

		var b bytes.Buffer
		if _, err = next.WriteTo(&b); err == nil {
			err = durable.Replace(s.dataDir.Path(GroupNotes), b.Bytes())
		}

		if err != nil {
			s.log.Warn("the names and rules of groups could not be saved beside Raft's directory; weir provider recover would not know them", "err", err)
			count-- // retry
		}

		if stopping {
			return
		}

		stopping = backoff.Sleep(s.ctx, notesInterval) != nil // on shutdown, Wait checks once more
	}
}

// SavedStates returns the group metadata that survives in the directory: GroupNotes and Raft's last
// state. Either may be missing, and recovery can proceed without them.
func (d *DataDir) SavedStates() (out []*meta.State) {
	b, err := os.ReadFile(d.Path(GroupNotes))
	var s *meta.State
	if err == nil {
		s, err = meta.Restore(bytes.NewReader(b))
	}

	if err == nil {
		out = append(out, s)
	} else if !errors.Is(err, fs.ErrNotExist) {
		d.log.Warn("the notes on groups cannot be read", "err", err)
	}

	if s, err = d.lastCommittedState(); err != nil {
		d.log.Warn("the groups' settings in Raft's directory cannot be read completely", "err", err)
	}
	if s != nil {
		out = append(out, s)
	}
	return out
}

// lastCommittedState rebuilds the State from Raft's newest snapshot and as much of the following
// log as is readable. It returns nil if there is no Raft state. The last entries may never have
// been committed, but they still reflect what a user requested.
func (d *DataDir) lastCommittedState() (s *meta.State, err error) {
	if _, err := os.Stat(d.Path("raft")); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}

	log := raftLogger(d.log)
	snaps, err := raft.NewFileSnapshotStoreWithLogger(d.Path("raft"), snapshotsKept, log)
	if err != nil {
		return nil, err
	}

	s, from := meta.New(), uint64(0)
	if kept, err := snaps.List(); err != nil {
		return nil, err
	} else if len(kept) > 0 {
		_, r, err := snaps.Open(kept[0].ID)
		if err != nil {
			return nil, err
		}
		s, err = meta.Restore(r)
		if err = errors.Join(err, r.Close()); err != nil {
			return nil, err
		}
		from = kept[0].Index
	}

	wal, err := raftdisk.Open(raftdisk.Options{Dir: d.Path("raft/log"), Logger: log})
	if err != nil {
		return s, err
	}
	return s, errors.Join(applyLog(s, wal, from), wal.Close())
}

// applyLog applies the commands of a log after an index to s.
func applyLog(s *meta.State, log raft.LogStore, index uint64) error {
	first, err := log.FirstIndex()
	if err != nil {
		return err
	}

	last, err := log.LastIndex()
	if err != nil {
		return err
	}
	if first > index+1 {
		return fmt.Errorf("raft's log begins at %d, the snapshot ends at %d", first, index)
	}

	for i := max(first, index+1); i <= last && i > 0; i++ {
		var l raft.Log
		if err := log.GetLog(i, &l); err != nil {
			return err
		}
		if l.Type == raft.LogCommand {
			if r := s.Apply(i, l.Data); errors.Is(r.Err, meta.ErrBadEncoding) {
				return r.Err
			}
		}
	}

	return nil
}

// SavedRoster returns the Roster stored in GroupNotes, or the zero Roster if the file cannot be
// read.
func (d *DataDir) SavedRoster() meta.Roster {
	if b, err := os.ReadFile(d.Path(GroupNotes)); err == nil {
		if s, err := meta.Restore(bytes.NewReader(b)); err == nil {
			return s.Roster()
		}
	}
	return meta.Roster{}
}
