package intercept

import (
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/vfs"
)

// wantOldest checks the time of the oldest uncommitted write, in hours from now.
func wantOldest(t *testing.T, when string, g *Group, hours time.Duration) {
	t.Helper()
	p := g.Pending()
	if got := time.Until(p.Oldest()).Round(time.Hour); got != hours*time.Hour {
		t.Fatalf("%s: the oldest write is of hour %s, want %d: %+v", when, got, hours, p)
	}
}

func TestLagOutlivesOverflowAndRestart(t *testing.T) {
	for name, committed := range map[string]bool{"after a point": true, "before the first point": false} {
		t.Run(name, func(t *testing.T) {
			var hour atomic.Int64
			opt := testOptions()
			opt.Now = func() time.Time { return time.Now().Add(time.Duration(hour.Load()) * time.Hour) }
			g, dir := create(t, opt)
			v := mustCreateVolume(t, g, "v", mib)

			if committed {
				seal(t, g, "")
				commit(t, g, next(t, g))
			}

			for _, name := range []string{"", "", "third", "", "", "", "", "", "", "", "", "", "", "", "", ""} { // twice the log
				hour.Add(1)
				mustWrite(t, v, 0, fill(1, mib))
				seal(t, g, name)
			}

			if !g.Pending().Overflow {
				t.Fatal("no overflow")
			}

			wantOldest(t, "after the overflow", g, 1)
			g = reopen(t, g, dir, opt)
			wantOldest(t, "after a restart", g, 1)
			commit(t, g, next(t, g))
			wantOldest(t, "after the named point", g, 4)

			for p := g.Pending(); p.Overflow || p.Epochs > 0; p = g.Pending() {
				commit(t, g, next(t, g))
			}

			g = reopen(t, g, dir, opt)
			if p := g.Pending(); !p.Oldest().IsZero() {
				t.Errorf("all is committed: %+v", p)
			}

			closeGroup(t, g)
		})
	}
}

func TestLagOfWritesThatWereNeverSealed(t *testing.T) {
	g, dir := create(t, testOptions())
	mustWrite(t, mustCreateVolume(t, g, "v", mib), 0, fill(1, 4096))
	closeGroup(t, g)

	segments, _ := filepath.Glob(filepath.Join(dir, "log-*.seg"))
	for _, name := range segments {
		if err := os.Chtimes(name, time.Time{}, time.Now().Add(-5*time.Hour)); err != nil {
			t.Fatal(err)
		}
	}

	g, err := Open(dir, testOptions())
	if err != nil {
		t.Fatal(err)
	}

	wantOldest(t, "after a start", g, -5)
	seal(t, g, "")
	wantOldest(t, "sealed", g, -5)
	g = reopen(t, g, dir, testOptions())
	wantOldest(t, "after another start", g, -5)
	closeGroup(t, g)
}

func FuzzArrivals(f *testing.F) {
	f.Add(`[{"seq":9,"at":"2026-01-01T00:00:00Z"},{"seq":2}]`)
	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, content string) {
		a := newArrivals(vfs.OS{}, dir, nil)
		if err := os.WriteFile(a.name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := a.load(); a.upTo(5).Seq > 5 {
			t.Fatalf("%+v is behind 5 (%v)", a.upTo(5), err)
		}
	})
}
