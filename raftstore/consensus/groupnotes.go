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

// GroupNotes is the file, in a node's folder, with what people have said of the groups: a snapshot of meta.State.Described. It lies outside of
// Raft's folder, for Recover, when that is lost.
const GroupNotes = "groups"

// notesInterval is the least time between two writes of the notes.
const notesInterval = time.Second

// keepNotes writes the notes whenever what they say has changed, also between the last write and a stop. While the node hears its own log
// again, it would write what was long ago.
func (s *Server) keepNotes() {
	for last := s.core.LastIndex(); s.core.AppliedIndex() < last; {
		if backoff.Sleep(s.ctx, 100*time.Millisecond) != nil {
			return
		}
	}
	var noted *meta.State
	var count uint64
	for stopping := false; ; {
		var next *meta.State
		err := s.Wait(s.ctx, func(st *meta.State) (bool, error) {
			if st.Cluster().IsZero() || st == noted && st.Descriptions() == count {
				return false, nil
			}
			noted, count, next = st, st.Descriptions(), st.Described()
			return true, nil
		})
		if err != nil {
			return
		}
		var b bytes.Buffer
		if _, err = next.WriteTo(&b); err == nil {
			err = durable.Replace(s.folder.Path(GroupNotes), b.Bytes())
		}
		if err != nil {
			s.log.Warn("the names and rules of groups could not be noted beside Raft's folder; weir provider recover would not know them", "err", err)
			count-- // again
		}
		if stopping {
			return
		}
		stopping = backoff.Sleep(s.ctx, notesInterval) != nil // Wait looks once more
	}
}

// Notes returns what the folder still says of the groups: the notes, and what Raft has. Neither is needed to go on.
func (d *Folder) Notes() (out []*meta.State) {
	b, err := os.ReadFile(d.Path(GroupNotes))
	var s *meta.State
	if err == nil {
		s, err = meta.Restore(bytes.NewReader(b))
	}
	if err == nil {
		out = append(out, s)
	} else if !errors.Is(err, fs.ErrNotExist) {
		d.log.Warn("the notes on groups can not be read", "err", err)
	}
	if s, err = d.lastAgreed(); err != nil {
		d.log.Warn("what Raft's folder says of the groups can not be read whole", "err", err)
	}
	if s != nil {
		out = append(out, s)
	}
	return out
}

// lastAgreed returns the State of Raft's newest snapshot and the log after it, as far as that can be read; nil where there is none. The last entries may never have
// been agreed on: they say what somebody wanted.
func (d *Folder) lastAgreed() (s *meta.State, err error) {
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

// NotedRoster returns whose certificates counted when the notes were last written; the zero Roster if they can not be read.
func (d *Folder) NotedRoster() meta.Roster {
	if b, err := os.ReadFile(d.Path(GroupNotes)); err == nil {
		if s, err := meta.Restore(bytes.NewReader(b)); err == nil {
			return s.Roster()
		}
	}
	return meta.Roster{}
}
