package auth

import (
	"log/slog"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const localToken = "weir_LOCAL"

// clock is a fake clock that tests advance.
type clock struct {
	mu sync.Mutex
	at time.Time
}

func (c *clock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.at
}

func (c *clock) pass(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at = c.at.Add(d)
}

// open opens a gate in dir.
func open(t *testing.T, dir string) (*Gate, *clock) {
	t.Helper()
	c := &clock{at: time.Unix(1_800_000_000, 0).UTC()}
	g, err := Open(Options{
		Dir:      dir,
		Local:    localToken,
		Sessions: NewSessions(),
		Logger:   slog.New(slog.DiscardHandler),
		Now:      c.now,
	})
	if err != nil {
		t.Fatal(err)
	}
	return g, c
}
