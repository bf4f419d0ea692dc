package scrub

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/ratelimit"
)

// TestScrubsAreDue checks a node's scrub schedule across restarts, an interrupted scrub, a clock
// that is set back, and an unreadable file.
func TestScrubsAreDue(t *testing.T) {
	path, log := filepath.Join(t.TempDir(), "scrubs"), slog.New(slog.DiscardHandler)
	now := time.Unix(1e9, 0)
	open := func() *schedule { return openSchedule(path, time.Hour, func() time.Time { return now }, log) }
	s := open()
	due := s.due
	if due.Before(now) || due.After(now.Add(time.Hour)) {
		t.Fatalf("the first is due at %v", due)
	}

	now = due.Add(-time.Nanosecond)
	if open().isDue() {
		t.Error("due before its time")
	}

	now = due
	if s = open(); !s.isDue() {
		t.Error("a restart has postponed it")
	}

	s.record(&rpc.NodeScrub{Node: "n", Ended: 7, Damages: []*rpc.Damage{{Offset: 4096, Length: 8192}}})
	s.record(&rpc.NodeScrub{Node: "n", Ended: 8, Error: "cut off"})
	if s = open(); s.isDue() || s.last().GetEnded() != 7 || s.last().GetDamages()[0].GetLength() != 8192 {
		t.Errorf("after a scrub: due %v, last %v", s.due, s.last())
	}

	now = now.Add(-1000 * time.Hour)
	if s.isDue() {
		t.Error("due with a clock that was set back")
	}
	if now = now.Add(time.Hour); !s.isDue() {
		t.Error("a clock that was set back keeps the node from scrubbing")
	}
	if err := os.WriteFile(path, []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if s = open(); s.last() != nil || s.isDue() {
		t.Errorf("a file that is no record: due %v, last %v", s.due, s.last())
	}

	never := openSchedule(filepath.Join(t.TempDir(), "scrubs"), 0, time.Now, log)
	if never.isDue() {
		t.Error("due although it is switched off")
	}
}

// A scheduled scrub yields only to a requested one. A requested scrub never yields.
func TestScrubTurn(t *testing.T) {
	var turn slot
	scheduled, yield := context.WithCancel(t.Context())
	defer yield()

	if !turn.acquireScheduled(yield) || turn.acquireScheduled(yield) {
		t.Fatal("the schedule has the turn not once")
	}
	if scheduled.Err() != nil {
		t.Fatal("it gives way to another of the schedule")
	}

	got := make(chan bool)
	go func() { got <- turn.acquire(t.Context()) }()
	<-scheduled.Done()
	turn.release()

	if !<-got {
		t.Error("what is asked for is refused beside the schedule")
	}
	if turn.acquire(t.Context()) || turn.acquireScheduled(yield) {
		t.Error("two scrubs at once")
	}

	turn.release()
	stuck, stop := context.WithCancel(t.Context())
	if !turn.acquireScheduled(stop) { // this scrub ignores its cancellation
		t.Fatal("the turn was not given back")
	}
	if turn.acquire(stuck) {
		t.Error("a second scrub beside one that has not ended")
	}
}

// The position of a scrub survives a crash. A scrub that is late or has failed is reported until
// one succeeds.
func TestPositionAndOverdue(t *testing.T) {
	path, now := filepath.Join(t.TempDir(), "scrubs"), time.Unix(1e9, 0)
	open := func() *schedule {
		return openSchedule(path, time.Hour, func() time.Time { return now }, slog.New(slog.DiscardHandler))
	}

	s, at := open(), replica.ScrubPosition{Pack: 7, Disk: ident.NewUUID(), Block: 9}
	now = s.due.Add(time.Minute)
	s.resume().Progress(at)

	if s = open(); s.resume().From != at || s.overdue(true) != "" {
		t.Errorf("resumes at %+v; overdue: %q", s.resume().From, s.overdue(true))
	}

	now = now.Add(time.Hour)
	if why := s.overdue(true); !strings.Contains(why, at.Disk.String()) {
		t.Errorf("after a whole period: %q", why)
	}

	s.record(&rpc.NodeScrub{Error: "cut off"})
	if why := open().overdue(true); !strings.Contains(why, "cut off") {
		t.Errorf("after a failure: %q", why)
	}

	s.record(&rpc.NodeScrub{})
	if s = open(); s.resume().From != (replica.ScrubPosition{}) || s.overdue(true) != "" {
		t.Errorf("after a scrub, it resumes at %+v; overdue: %q", s.resume().From, s.overdue(true))
	}

	const size, week = 20e12, 7 * 24 * time.Hour
	if took := time.Duration(size/ratelimit.ScrubRate(size, week)) * time.Second; took > week*2/3 {
		t.Errorf("20 TB take %v", took)
	}
}

// The file is one that release 0.4.0 stores.
func TestStoredPosition(t *testing.T) {
	const stored = `{"due":1,"position":{"pack":7,"disk":"01000000-0000-0000-0000-000000000000","block":9,"disks_failed":1},"failure":"cut off"}`
	path := filepath.Join(t.TempDir(), "scrubs")
	err := os.WriteFile(path, []byte(stored), 0o600)
	s := openSchedule(path, time.Hour, time.Now, slog.New(slog.DiscardHandler))
	if s.position != (replica.ScrubPosition{
		Pack:        7,
		Disk:        ident.UUID{1},
		Block:       9,
		DisksFailed: 1,
	}) || s.failure != "cut off" {
		t.Errorf("position %+v, failure %q: %v", s.position, s.failure, err)
	}
}
