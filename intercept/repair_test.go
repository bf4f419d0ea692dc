package intercept

import (
	"bytes"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

// inWorld runs fn on a group whose volume v is committed and destaged, and which repairs from the provider.
func inWorld(t *testing.T, fn func(t *testing.T, w *world, v *Volume)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start()
		w.stop(false)
		must(t, w.open())
		defer func() { _ = w.group.Close() }()
		fn(t, w, volume(t, w.group, "v"))
	})
}

func (w *world) put(v *Volume, off int64, p []byte) {
	must(w.t, v.WriteAt(p, off, true))
	copy(w.want[v.Name()][off:], p)
}

// damageLogged flips a bit in the logged copy of p.
func (w *world) damageLogged(p []byte, at int) {
	for _, name := range mustList(w.t, w.disk.Mem) {
		path := filepath.Join(scenarioDir, name)
		if off := bytes.Index(readFile(w.t, w.disk.Mem, path), p); isSegment(name) && off >= 0 {
			must(w.t, w.disk.Corrupt(path, int64(off+at), 1))
			return
		}
	}
	w.t.Fatal("the write is not in the log")
}

func (w *world) expectUnreadable(v *Volume, want ...target.Range) {
	w.t.Helper()
	must(w.t, v.Scrub(func(_, _ int64) error { return nil }))
	v.Recheck(context.Background(), 0)
	if got, _ := v.Unreadable(10); !slices.Equal(got, want) {
		w.t.Fatalf("unreadable ranges %v, want %v", got, want)
	}
}

func (w *world) expectRepair(text string) {
	w.t.Helper()
	if list := w.group.TakeRepairs(); !slices.ContainsFunc(list, func(r Repair) bool { return strings.Contains(r.String(), text) }) {
		w.t.Errorf("no repair mentions %q: %v", text, list)
	}
}

// A damaged write in the log costs one block, also across a restart. A snapshot that contains it is dropped once a host has
// overwritten the block, and replication continues.
func TestDamagedWriteBeforeSnapshot(t *testing.T) {
	for _, overflow := range []bool{false, true} {
		inWorld(t, func(t *testing.T, w *world, v *Volume) {
			p := w.random(3 * leaf.BlockSize)
			w.put(v, mib, p)
			seal(t, w.group, "named")
			w.stop(true)
			w.damageLogged(p, 5000)
			must(t, w.open())
			v = volume(t, w.group, "v")
			w.group.SetReplication(!overflow)
			if time.Sleep(time.Second); overflow && len(w.group.stacks.current.Load().layers) > 1 {
				t.Error("the damaged write stops destaging")
			}
			w.expectUnreadable(v, target.Range{Off: mib + leaf.BlockSize, Len: leaf.BlockSize})
			if err := w.replicate(); !isDamage(err) {
				t.Fatalf("replication of a lost block: %v", err)
			}
			w.put(v, mib+leaf.BlockSize, w.random(leaf.BlockSize))
			w.mustReplicate()
			must(t, w.read())
			w.expectUnreadable(v)
			w.expectRepair(`snapshot "named" was dropped`)
		})
	}
}

// A write that is damaged in the log after its commit is fetched from the provider.
func TestDamagedCommittedWrite(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world, v *Volume) {
		p := w.random(3 * leaf.BlockSize)
		w.put(v, mib+512, p)
		seal(t, w.group, "")
		e := next(t, w.group)
		w.damageLogged(p, 5000)
		w.provider = cloneContents(w.want)
		commit(t, w.group, e)
		synctest.Wait()
		if list, _ := v.Unreadable(10); len(list) == 0 {
			t.Fatal("destaging has not reported the damage")
		}
		w.expectUnreadable(v)
		must(t, w.read())
		w.expectRepair("restored from the provider")
	})
}

// The provider's older content never replaces a block that only the gateway had. The block also stays lost when its leaf is rebuilt.
func TestRepairNeedsTheSameContent(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world, v *Volume) {
		w.group.SetReplication(false)
		w.put(v, mib, w.random(leaf.BlockSize))
		awaitDestaged(t, w.group, seal(t, w.group, ""))
		raw, leaves := baseNames(scenarioDir, v.id)
		must(t, w.disk.Corrupt(raw, mib+9, 1))
		lost := target.Range{Off: mib, Len: leaf.BlockSize}
		w.expectUnreadable(v, lost)

		w.put(v, mib+512, w.random(512))
		awaitDestaged(t, w.group, seal(t, w.group, ""))
		w.stop(false)
		must(t, w.disk.Remove(leaves))
		must(t, w.open())
		w.expectUnreadable(volume(t, w.group, "v"), lost)
	})
}

// A leaf table is not rebuilt from content that is known to be wrong.
func TestRebuildChecksTheStateHash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start()
		raw, leaves := baseNames(scenarioDir, volume(t, w.group, "v").id)
		w.stop(false)
		must(t, errors.Join(w.disk.Corrupt(raw, mib, 1), w.disk.Remove(leaves)))
		var damage *DamageError
		if err := w.open(); !errors.As(err, &damage) || damage.Path != raw {
			t.Fatalf("got %v, want damage to %s", err, raw)
		}
	})
}

// A change that another program made to an adopted image is reported, and is not overwritten.
func TestAdoptedImageIsNotRewritten(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world, _ *Volume) {
		w.want["adopted"] = w.random(64 << 10)
		putImage(t, w.disk.Mem, w.want["adopted"])
		v, err := w.group.CreateVolume(VolumeSpec{Name: "adopted", Adopt: imagePath})
		must(t, err)
		w.mustReplicate()
		must(t, w.disk.Corrupt(imagePath, 5000, 1))
		w.expectUnreadable(v, target.Range{Off: leaf.BlockSize, Len: leaf.BlockSize})
	})
}

// A log that has lost flushed writes at its end is damaged, and is not taken for a shorter log (G9).
func TestTruncatedLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start()
		p := w.random(leaf.BlockSize)
		w.put(volume(t, w.group, "v"), 0, p)
		seal(t, w.group, "")
		w.stop(true)
		for _, name := range mustList(t, w.disk.Mem) {
			if off := bytes.Index(readFile(t, w.disk.Mem, filepath.Join(scenarioDir, name)), p); off >= 0 {
				damageCase{file: name, kind: truncateFile, off: int64(off)}.apply(w)
			}
		}
		var damage *DamageError
		if err := w.open(); !errors.As(err, &damage) || !isSegment(filepath.Base(damage.Path)) {
			t.Fatalf("got %v, want damage to a segment", err)
		}
	})
}
