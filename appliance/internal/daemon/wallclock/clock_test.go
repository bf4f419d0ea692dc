package wallclock

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func write(t *testing.T, file, text string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestNotShifted(t *testing.T) {
	c, err := open("", slog.New(slog.DiscardHandler))
	if err != nil || c.Shifted() {
		t.Fatal(c, err)
	}
	before, now := time.Now(), c.Now()
	if now.Before(before) || now == now.Round(0) {
		t.Errorf("%v is before %v, or has no monotonic reading", now, before)
	}
}

// The clock tracks changes to its offset file, and ignores invalid content.
func TestJumps(t *testing.T) {
	file := filepath.Join(t.TempDir(), "clock")
	write(t, file, "-25m\n")
	c, err := open(file, slog.New(slog.DiscardHandler))
	if err != nil || !c.Shifted() {
		t.Fatal(c, err)
	}

	isOff := func(want time.Duration) bool {
		before := time.Now().Round(0)
		off := c.Now().Sub(before)
		return off >= want && off < want+time.Minute
	}

	if !isOff(-25 * time.Minute) {
		t.Errorf("%v", c.Now())
	}

	write(t, file, "4000h")
	for until := time.Now().Add(time.Minute); !isOff(4000 * time.Hour); {
		if time.Now().After(until) {
			t.Fatalf("%v a minute after it was set", c.Now())
		}
	}

	write(t, file, "soon")
	c.read = time.Time{}
	if !isOff(4000 * time.Hour) {
		t.Errorf("%v", c.Now())
	}
}

func TestBadFile(t *testing.T) {
	dir := t.TempDir()
	write(t, filepath.Join(dir, "bad"), "tomorrow")
	for _, file := range []string{"none", "bad"} {
		if c, err := open(filepath.Join(dir, file), slog.New(slog.DiscardHandler)); err == nil {
			t.Errorf("%s: %v", file, c)
		}
	}
}
