package consensus

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"sync"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"
)

// OriginFile is a file that contains its own birth time. A copy has a different birth time, which
// cannot be set, so the file reveals a data directory that was copied or restored from a backup.
// Nothing is detected if the file is missing or the file system does not record birth times.
const OriginFile = "raft/place"

// birthTime returns a file's birth time, or "" if the file system does not record it.
func birthTime(path string) (string, error) {
	var st unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_BTIME, &st); err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	if st.Mask&unix.STATX_BTIME == 0 {
		return "", nil
	}
	return fmt.Sprintf("%d.%09d", st.Btime.Sec, st.Btime.Nsec), nil
}

// copied reports whether the data directory is a copy of the one in which the node last ran.
func copied(path string) (bool, error) {
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if errors.Is(err, unix.EIO) { // it cannot be ruled out
		return true, nil
	}
	if err != nil {
		return false, err
	}

	born, err := birthTime(path)
	said := strings.TrimSpace(string(b))
	return born != "" && said != "" && said != born, err
}

// markOriginal recreates the OriginFile at path, marking this directory as the original. If it is
// interrupted, it leaves no file or an empty one, and neither indicates a copy.
func markOriginal(path string) error {
	if err := removeIfThere(path); err != nil {
		return err
	}

	f, err := os.Create(path)
	if err != nil {
		return err
	}

	born, err := birthTime(path)
	if err == nil {
		_, err = f.WriteString(born + "\n")
	}
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// voteHold stops a node from voting while its data directory may be an old copy. Such a node may
// have cast votes and stored entries that it no longer knows about. The hold ends when the node has
// applied the commit index of a leader that the others elected. If there is no leader, the node
// asks all other voters, and may then vote for the candidate with the newest log of all.
type voteHold struct {
	mu      sync.Mutex
	on      bool
	logEnds map[raft.ServerID]logEnd
}

// logEnd identifies the last entry of a log.
type logEnd struct{ term, index uint64 }

func (e logEnd) before(o logEnd) bool {
	return e.term < o.term || e.term == o.term && e.index < o.index
}

var errVoteHeld = errors.New("this node's directory was copied or restored, and may lack votes or entries that the node has acknowledged: " +
	"it votes again after contact with a leader, or with all other voters")

// begin checks the OriginFile at path and reports whether the data directory is a copy.
func (d *voteHold) begin(path string) (bool, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	var err error
	if d.on, err = copied(path); err != nil || d.on {
		return d.on, err
	}
	if _, err = os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		err = markOriginal(path)
	}
	return false, err
}

func (d *voteHold) active() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.on
}

// recordLogEnd records where another voter's log ends.
func (d *voteHold) recordLogEnd(id raft.ServerID, end logEnd) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.on || end == (logEnd{}) {
		return
	}
	if d.logEnds == nil {
		d.logEnds = map[raft.ServerID]logEnd{}
	}
	d.logEnds[id] = end
}

// allows returns nil if this node may vote for a candidate whose log ends at end.
func (d *voteHold) allows(end logEnd, others []raft.Server) error {
	d.mu.Lock()
	defer d.mu.Unlock()

	if !d.on {
		return nil
	}

	for _, o := range others {
		said, ok := d.logEnds[o.ID]
		if !ok {
			return fmt.Errorf("%w; %s has not answered", errVoteHeld, o.ID)
		}
		if end.before(said) {
			return fmt.Errorf("%w; %s has a newer log", errVoteHeld, o.ID)
		}
	}

	return nil
}

// end clears the hold once the node has caught up.
func (d *voteHold) end(path string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.on {
		return nil
	}
	err := markOriginal(path)
	d.on = err != nil
	return err
}

// mayElect returns an error if this node must not help elect a candidate, including itself, whose
// log ends at term and index.
func (s *Server) mayElect(term, index uint64) error {
	if !s.voteHold.active() {
		return nil
	}

	r := s.addresses.raft.Load()
	if r == nil {
		return errVoteHeld
	}

	f := r.GetConfiguration()
	if err := f.Error(); err != nil {
		return err
	}

	var others []raft.Server
	for _, m := range f.Configuration().Servers {
		if m.Suffrage == raft.Voter && m.ID != raft.ServerID(s.ID()) {
			others = append(others, m)
		}
	}

	return s.voteHold.allows(logEnd{term, index}, others)
}

// logEnd returns where this node's log ends.
func (s *Server) logEnd() logEnd {
	r := s.addresses.raft.Load()
	if r == nil {
		return logEnd{}
	}

	stats := r.Stats()
	number := func(key string) uint64 {
		v, _ := strconv.ParseUint(stats[key], 10, 64) // Raft formats these numbers itself
		return v
	}

	log, snapshot := logEnd{number("last_log_term"), number("last_log_index")}, logEnd{number("last_snapshot_term"), number("last_snapshot_index")}
	if log.before(snapshot) {
		return snapshot
	}
	return log
}

// Abstains reports whether the node refuses to vote because its data directory is a copy, and how
// many other nodes have reported where their logs end.
func (s *Server) Abstains() (abstains bool, heard int) {
	s.voteHold.mu.Lock()
	defer s.voteHold.mu.Unlock()
	return s.voteHold.on, len(s.voteHold.logEnds)
}
