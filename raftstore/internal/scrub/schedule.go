package scrub

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// How a node scrubs itself.
const (
	scrubRate        = 32 << 20 // bytes per second: what hosts need of the disk comes first
	checkIntervalMax = time.Minute
	checkIntervalMin = 100 * time.Millisecond
)

// schedule is when this node scrubs itself, and what its last scrub has found; both are kept over restarts. Safe for concurrent use.
type schedule struct {
	path  string
	every time.Duration // 0: never by itself
	now   func() time.Time
	log   *slog.Logger

	mu         sync.Mutex
	due        time.Time
	lastResult *rpc.NodeScrub // nil: none
}

// scrubRecord is the content of the file.
type scrubRecord struct {
	Due  int64  `json:"due"`            // ns since 1970
	Last []byte `json:"last,omitempty"` // rpc.NodeScrub
}

// openSchedule reads what was kept. A file that can not be read only means that the next scrub finds all of it again.
func openSchedule(path string, every time.Duration, now func() time.Time, log *slog.Logger) *schedule {
	s := &schedule{path: path, every: every, now: now, log: log}
	var r scrubRecord
	b, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(b, &r)
	}
	if err == nil && len(r.Last) > 0 {
		s.lastResult = &rpc.NodeScrub{}
		err = proto.Unmarshal(r.Last, s.lastResult)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("what the last scrub has found is forgotten", "file", path, "err", err)
		r, s.lastResult = scrubRecord{}, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.due = time.Unix(0, r.Due); r.Due == 0 && every > 0 {
		s.due = s.now().Add(rand.N(every)) // nodes that begin together do not scrub together
		s.saveLocked()
	}
	return s
}

func (s *schedule) saveLocked() {
	r := scrubRecord{Due: s.due.UnixNano()}
	var err error
	if s.lastResult != nil {
		r.Last, err = proto.Marshal(s.lastResult)
	}
	var b []byte
	if err == nil {
		b, err = json.Marshal(r)
	}
	if err == nil {
		err = durable.Replace(s.path, append(b, '\n'))
	}
	if err != nil {
		s.log.Warn("what the last scrub has found is not kept over a restart", "file", s.path, "err", err)
	}
}

// isDue reports whether the node should scrub itself now. A clock that was set back postpones a scrub by one period at most.
func (s *schedule) isDue() bool {
	if s.every <= 0 {
		return false
	}
	now := s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if latest := now.Add(s.every); s.due.After(latest) {
		s.due = latest
	}
	return !now.Before(s.due)
}

// record keeps what a scrub has found, whoever began it. What one has found that failed does not count, but it counts as one: it is not
// tried again at once.
func (s *schedule) record(n *rpc.NodeScrub) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.every > 0 {
		s.due = s.now().Add(s.every)
	}
	if n.GetError() == "" || len(n.GetDamages()) > 0 {
		s.lastResult = n
	}
	s.saveLocked()
}

// last is what the last scrub has found; it must not be changed.
func (s *schedule) last() *rpc.NodeScrub {
	s.mu.Lock()
	defer s.mu.Unlock()
	return proto.CloneOf(s.lastResult) // the server may cut its lists
}

// preemptPoll is how often a scrub that was asked for looks whether the one of the schedule has ended.
const preemptPoll = 20 * time.Millisecond

// slot has a node do one scrub at a time, and one that somebody asks for before one of the schedule, which may take hours. Safe
// for concurrent use.
type slot struct {
	mu      sync.Mutex
	taken   bool
	preempt context.CancelFunc // ends the scrub of the schedule that has the turn; nil: one that was asked for has it, or none
}

// acquire takes the turn; false while another scrub that was asked for has it, or when ctx ends. One of the schedule gives way.
func (t *slot) acquire(ctx context.Context) bool {
	for {
		t.mu.Lock()
		free, yield := !t.taken, t.preempt
		t.taken = true
		t.mu.Unlock()
		if free {
			return true
		}
		if yield == nil {
			return false
		}
		yield()
		if backoff.Sleep(ctx, preemptPoll) != nil {
			return false
		}
	}
}

// acquireScheduled takes the turn if nobody has it; yield has the scrub end early.
func (t *slot) acquireScheduled(yield context.CancelFunc) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.taken {
		return false
	}
	t.taken, t.preempt = true, yield
	return true
}

// release gives the turn back.
func (t *slot) release() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.taken, t.preempt = false, nil
}
