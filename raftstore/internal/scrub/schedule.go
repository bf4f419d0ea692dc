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
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// Settings of scheduled scrubs.
const (
	saveEvery        = 10 * time.Second // the most work that a crash undoes
	checkIntervalMax = 30 * time.Second
	checkIntervalMin = 100 * time.Millisecond
)

// schedule holds the time of the next scheduled scrub, its position, and the result of the last
// scrub. They survive restarts. It is safe for concurrent use.
type schedule struct {
	path  string
	every time.Duration // 0: no scheduled scrubs
	now   func() time.Time
	log   *slog.Logger

	mu         sync.Mutex
	due        time.Time
	lastResult *rpc.NodeScrub // nil: none; replaced, never modified
	position   replica.ScrubPosition
	failure    string // the error of the last scrub
	saved      time.Time
}

// scrubRecord is the content of the file.
type scrubRecord struct {
	Due  int64  `json:"due"`            // ns since 1970
	Last []byte `json:"last,omitempty"` // rpc.NodeScrub

	Position replica.ScrubPosition `json:"position,omitzero"`
	Failure  string                `json:"failure,omitempty"`
}

// openSchedule loads the schedule from path. An unreadable file is ignored, because the next scrub
// finds the same damage again.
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
		log.Warn("the results of the last scrub cannot be read", "file", path, "err", err)
		r, s.lastResult = scrubRecord{}, nil
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	s.position, s.failure = r.Position, r.Failure
	if s.due = time.Unix(0, r.Due); r.Due == 0 && every > 0 {
		s.due = s.now().Add(rand.N(every)) // nodes that start together do not scrub together
		s.saveLocked()
	}

	return s
}

func (s *schedule) saveLocked() {
	s.saved = s.now()
	r := scrubRecord{Due: s.due.UnixNano(), Position: s.position, Failure: s.failure}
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
		s.log.Warn("the results of the last scrub could not be saved", "file", s.path, "err", err)
	}
}

// isDue reports whether a scheduled scrub should start now. A clock that was set back postpones a
// scrub by one period at most.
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

func (s *schedule) save() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.saveLocked()
}

// resume returns the settings for the scrub that is due.
func (s *schedule) resume() replica.ScheduledScrub {
	s.mu.Lock()
	defer s.mu.Unlock()
	return replica.ScheduledScrub{Every: s.every, From: s.position, Progress: s.advance}
}

func (s *schedule) advance(to replica.ScrubPosition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.position = to
	if s.now().Sub(s.saved).Abs() >= min(saveEvery, s.every/16) {
		s.saveLocked()
	}
}

// overdue implements Service.Overdue.
func (s *schedule) overdue(caughtUp bool) string {
	s.mu.Lock()
	defer s.mu.Unlock()

	switch {
	case s.every <= 0:
		return ""
	case s.failure != "":
		return "it has failed: " + s.failure
	case s.now().Before(s.due.Add(s.every)):
		return ""
	case !caughtUp:
		return "the node has not caught up with its cluster"
	case s.position.Disk.IsZero():
		return "it is still reading the store; the disk is too slow or too busy, or the node was off"
	}

	return "it is still reading standby disk " + s.position.Disk.String() + "; the disks are too slow or too busy, or the node was off"
}

// record stores the result of a scheduled or requested scrub. A scrub that failed without finding
// damage does not replace the last result, but it does move the due time, so it is not retried at
// once.
func (s *schedule) record(n *rpc.NodeScrub) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.every > 0 {
		s.due = s.now().Add(s.every)
	}
	s.position, s.failure = replica.ScrubPosition{}, n.GetError()
	if n.GetError() == "" || len(n.GetDamages()) > 0 {
		s.lastResult = n
	}
	s.saveLocked()
}

// last returns a copy of the last scrub's result, or nil if there is none.
func (s *schedule) last() *rpc.NodeScrub {
	s.mu.Lock()
	defer s.mu.Unlock()
	return proto.CloneOf(s.lastResult) // the server may truncate its lists
}

// preemptPoll is how often a requested scrub checks whether the scheduled one has ended.
const preemptPoll = 20 * time.Millisecond

// slot admits one scrub at a time. A requested scrub preempts a scheduled one, which can take
// hours. It is safe for concurrent use.
type slot struct {
	mu      sync.Mutex
	taken   bool
	preempt context.CancelFunc // cancels the scheduled scrub that holds the slot; otherwise nil
}

// acquire takes the slot for a requested scrub, and preempts a scheduled one. It returns false if
// another requested scrub holds the slot, or if ctx ends.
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

// acquireScheduled takes the slot if it is free. yield must cancel the scrub.
func (t *slot) acquireScheduled(yield context.CancelFunc) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.taken {
		return false
	}
	t.taken, t.preempt = true, yield
	return true
}

// release frees the slot.
func (t *slot) release() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.taken, t.preempt = false, nil
}
