package intercept

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
)

// Writes since the last commit are reported at every stage: in the current epoch, sealed, and
// destaged with replication off. After the commit they are no longer reported.
func TestUncommitted(t *testing.T) {
	g, _ := memGroup(t)
	defer closeGroup(t, g)

	v := mustCreateVolume(t, g, "v", 1<<20)
	told := func(what string, committed ident.Seq, want ...Extent) {
		t.Helper()
		got, p, err := v.Uncommitted(0, v.Size())
		if err != nil || p.End != committed || len(got) != len(want) {
			t.Fatalf("%s: %+v since %d, %v; want %+v since %d", what, got, p.End, err, want, committed)
		}
		for i := range want {
			if got[i].Off != want[i].Off || got[i].Len != want[i].Len || got[i].Zero != want[i].Zero {
				t.Errorf("%s: %+v, want %+v", what, got[i], want[i])
			}
		}
	}

	told("nothing written", 0)
	mustWrite(t, v, 5000, fill(1, 100))
	told("written", 0, Extent{Off: 5000, Len: 100})
	first := seal(t, g, "")
	told("sealed", 0, Extent{Off: 5000, Len: 100})
	commit(t, g, next(t, g))
	told("committed", first)

	mustWrite(t, v, 100<<10, fill(2, 512))
	if err := v.Trim(200<<10, 4096, false); err != nil {
		t.Fatal(err)
	}

	written, trimmed := Extent{Off: 100 << 10, Len: 512}, Extent{Off: 200 << 10, Len: 4096, Zero: true}
	told("written and trimmed", first, written, trimmed)
	second := seal(t, g, "")
	g.SetReplication(false)
	awaitDestaged(t, g, second)

	whole := Extent{Off: 100 << 10, Len: 4096} // only the blocks are known
	got, _, err := v.Uncommitted(0, v.Size())
	if err != nil || len(got) < 1 || got[0].Off != whole.Off || got[0].Len != whole.Len {
		t.Fatalf("destaged before the commit: %+v, %v; want %+v first", got, err, whole)
	}
	if _, _, err := v.Uncommitted(1<<20, 1); err == nil {
		t.Error("a range beyond the end is accepted")
	}
}

// A concurrent commit does not make the result incomplete: it names either the new point, or all
// changes since the old one.
//
//weir:race-soak-only
//weir:extra
func TestUncommittedWhileCommitting(t *testing.T) {
	g, _ := create(t, testOptions())
	defer closeGroup(t, g)

	v := mustCreateVolume(t, g, "v", 1<<20)
	mustWrite(t, v, 0, fill(1, 1<<20))
	seal(t, g, "")
	commit(t, g, next(t, g))
	g.SetReplication(false)

	type written struct {
		off int64
		end ident.Seq
	}

	var last atomic.Pointer[written]
	last.Store(new(written))

	ask := func() error {
		w := last.Load()
		got, p, err := v.Uncommitted(0, v.Size())
		if err != nil || p.End >= w.end || slices.ContainsFunc(got, func(x Extent) bool { return x.Off <= w.off && w.off < x.Off+x.Len }) {
			return err
		}
		return fmt.Errorf("byte %d, written up to %d, is not told since %d: %+v", w.off, w.end, p.End, got)
	}

	stop, asked := make(chan struct{}), make(chan error, 1)
	go func() {
		for {
			select {
			case <-stop:
				asked <- nil
				return
			default:
			}
			if err := ask(); err != nil {
				asked <- err
				return
			}
		}
	}()

	for i := range int64(100) {
		off := i * leaf.BlockSize
		mustWrite(t, v, off, fill(byte(i), 100))
		end := seal(t, g, "")
		awaitDestaged(t, g, end)
		last.Store(&written{off, end})
		commit(t, g, next(t, g))
	}

	close(stop)
	if err := <-asked; err != nil {
		t.Error(err)
	}
}
