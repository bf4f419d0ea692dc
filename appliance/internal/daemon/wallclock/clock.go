package wallclock

import (
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"
)

// Variable is the environment variable that names the file with the clock offset for tests.
const Variable = "WEIR_TEST_CLOCK"

// readEvery is how long the offset from the file is cached.
const readEvery = 20 * time.Millisecond

// Clock is the wall clock with an optional offset for tests. A nil Clock is the system clock. It is
// safe for concurrent use.
type Clock struct {
	file string // file that contains the offset; "": no offset
	log  *slog.Logger

	mu   sync.Mutex
	off  time.Duration
	read time.Time // when off was read
}

// FromEnvironment returns the system clock, shifted by the offset in the file that Variable names,
// if it is set.
func FromEnvironment(log *slog.Logger) (*Clock, error) { return open(os.Getenv(Variable), log) }

func open(file string, log *slog.Logger) (*Clock, error) {
	c := &Clock{file: file, log: log}
	if file == "" {
		return c, nil
	}
	off, err := readOffset(file)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", Variable, err)
	}
	c.off, c.read = off, time.Now()
	log.Warn("the clock of this process is set wrong, for a test", "file", file, "off", off)
	return c, nil
}

// Shifted reports whether the clock has an offset file.
func (c *Clock) Shifted() bool { return c != nil && c.file != "" }

// Now returns the current time. Unless the clock is Shifted, the result is time.Now with its
// monotonic reading.
func (c *Clock) Now() time.Time {
	now := time.Now()
	if !c.Shifted() {
		return now
	}
	return now.Round(0).Add(c.offset(now))
}

func (c *Clock) offset(now time.Time) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()

	if now.Sub(c.read) < readEvery {
		return c.off
	}

	c.read = now
	off, err := readOffset(c.file)
	if err != nil {
		c.log.Warn("cannot read the test clock's offset; the clock is unchanged", "err", err)
		return c.off
	}

	if off != c.off {
		c.log.Warn("the clock jumps, for a test", "from", c.off, "to", off)
		c.off = off
	}

	return c.off
}

func readOffset(file string) (time.Duration, error) {
	b, err := os.ReadFile(file)
	if err != nil {
		return 0, err
	}
	off, err := time.ParseDuration(strings.TrimSpace(string(b)))
	if err != nil {
		return 0, fmt.Errorf("%s: %w", file, err)
	}
	return off, nil
}
