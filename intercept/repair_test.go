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

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/errkind"
)

// inWorld runs fn on a group whose volume v is committed and destaged, and which repairs from the
// provider.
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
	must(w.t, v.Scrub(0, func(_, _ int64) error { return nil }))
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

// A damaged write in the log costs one block, also across a restart. Replication continues, and a
// snapshot that contains the write has poison for that block.
func TestDamagedWriteBeforeSnapshot(t *testing.T) {
	for _, overflow := range []bool{false, true} {
		inWorld(t, func(t *testing.T, w *world, v *Volume) {
			p := w.random(3 * leaf.BlockSize)
			w.put(v, mib, p)
			seal(t, w.group, "named")
			w.named = cloneContents(w.want)
			w.stop(true)
			w.damageLogged(p, 5000)
			must(t, w.open())
			v = volume(t, w.group, "v")
			w.group.SetReplication(!overflow)

			if time.Sleep(time.Second); overflow && len(w.group.stacks.current.Load().layers) > 1 {
				t.Error("the damaged write stops destaging")
			}

			w.expectUnreadable(v, target.Range{Off: mib + leaf.BlockSize, Len: leaf.BlockSize})
			w.mustReplicate()
			if at, n := poison.Find(v.id, w.provider["v"]); at != mib+leaf.BlockSize || n != leaf.BlockSize {
				t.Fatalf("the provider has %d bytes of poison at %d", n, at)
			}

			w.expectUnreadable(v, target.Range{Off: mib + leaf.BlockSize, Len: leaf.BlockSize})
			w.put(v, mib+leaf.BlockSize, w.random(leaf.BlockSize))
			w.mustReplicate()
			must(t, w.read())
			w.expectUnreadable(v)
			w.expectRepair("were lost before they were replicated")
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

// The provider's older content never replaces a block that only the gateway had. The block also
// stays lost when its leaf is rebuilt.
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

// A change that another program made to an adopted image is reported. Only Restore overwrites it,
// after saving it.
func TestAdoptedImageIsNotRewritten(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world, _ *Volume) {
		w.want["adopted"] = w.random(64 << 10)
		putImage(t, w.disk.Mem, w.want["adopted"])
		v, err := w.group.CreateVolume(VolumeSpec{Name: "adopted", Adopt: imagePath})
		must(t, err)
		w.mustReplicate()
		must(t, w.disk.Corrupt(imagePath, 5000, 1))
		w.expectUnreadable(v, target.Range{Off: leaf.BlockSize, Len: leaf.BlockSize})

		var saved []byte
		must(t, v.Restore(target.Range{Len: v.Size()}, func(p []byte, off int64) error {
			if off != leaf.BlockSize || saved != nil {
				t.Errorf("the intact block at %d is saved", off)
			}
			saved = bytes.Clone(p)
			return nil
		}))

		must(t, w.read())
		if len(saved) != leaf.BlockSize || saved[5000-leaf.BlockSize] != w.want["adopted"][5000]^1 {
			t.Error("the changed block was not saved")
		}
	})
}

// truncateLogAt cuts off the segment that contains p, at the start of p.
func (w *world) truncateLogAt(p []byte) {
	for _, name := range mustList(w.t, w.disk.Mem) {
		if off := bytes.Index(readFile(w.t, w.disk.Mem, filepath.Join(scenarioDir, name)), p); off >= 0 {
			damageCase{file: name, kind: truncateFile, off: int64(off)}.apply(w)
		}
	}
}

// A log that has lost flushed writes at its end is damaged, and is not taken for a shorter log
// (G9). After a crash, it may also have lost writes that left no trace, so only an operator can
// give them up.
func TestTruncatedLog(t *testing.T) {
	for _, killed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			w.start()
			v, p := volume(t, w.group, "v"), w.random(leaf.BlockSize)
			w.put(v, mib, p)
			seal(t, w.group, "")
			w.put(v, mib+8192, w.random(leaf.BlockSize))
			w.stop(killed)
			w.truncateLogAt(p)

			lost := []target.Range{{Off: mib, Len: leaf.BlockSize}, {Off: mib + 8192, Len: leaf.BlockSize}}
			if killed {
				var damage *DamageError
				if err := w.open(); !errors.As(err, &damage) || !isSegment(filepath.Base(damage.Path)) || !NeedsAcceptLoss(err) {
					t.Fatalf("got %v, want damage to the end of a segment", err)
				}
				w.acceptLoss, lost = true, lost[:1]
				clear(w.want["v"][mib+8192:][:leaf.BlockSize])
			}

			for range 2 {
				must(t, w.open())
				w.expectUnreadable(volume(t, w.group, "v"), lost...)
				w.mustReplicate()
				w.stop(true)
				w.acceptLoss = false
			}
		})
	}
}

// A damaged header in the writes since the last seal hides what they have changed. An operator can
// give them up, and the volume then has the earlier writes.
func TestDamagedHeaderAfterTheLastSeal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start()
		v, p := volume(t, w.group, "v"), w.random(leaf.BlockSize)
		w.put(v, mib, w.random(leaf.BlockSize))
		must(t, errors.Join(v.WriteAt(p, 0, true), v.WriteAt(w.random(512), mib, true)))
		w.stop(true)
		w.damageLogged(p, -40)

		if err := w.open(); !NeedsAcceptLoss(err) {
			t.Fatalf("got %v, want damage that an operator can accept", err)
		}

		for _, w.acceptLoss = range []bool{true, false} {
			must(t, w.open())
			must(t, w.read())
			w.stop(true)
		}
	})
}

// A bad sector that is about to be overwritten does not stop destaging, even if it is in an adopted
// image or in a snapshot that only the gateway has.
func TestBadSectorUnderUnsentData(t *testing.T) {
	for _, name := range []string{"v", "adopted"} {
		inWorld(t, func(t *testing.T, w *world, _ *Volume) {
			w.want["adopted"] = w.random(64 << 10)
			putImage(t, w.disk.Mem, w.want["adopted"])
			_, err := w.group.CreateVolume(VolumeSpec{Name: "adopted", Adopt: imagePath})
			must(t, err)
			w.mustReplicate()
			w.stop(false)
			must(t, w.open())
			v := volume(t, w.group, name)
			w.group.SetReplication(false)
			w.put(v, 0, w.random(3*leaf.BlockSize))
			awaitDestaged(t, w.group, seal(t, w.group, "named"))
			w.named = cloneContents(w.want)
			raw, _ := baseNames(scenarioDir, v.id)
			w.disk.breakPage(raw, leaf.BlockSize)
			w.put(v, 512, w.random(leaf.BlockSize))

			end := seal(t, w.group, "")
			if time.Sleep(time.Second); ident.Seq(w.group.ledger.baseEnd.Load()) < end {
				t.Fatalf("volume %s: destaging has stopped", name)
			}

			w.mustReplicate()
			w.expectUnreadable(v, target.Range{Off: leaf.BlockSize, Len: leaf.BlockSize})
		})
	}
}

// While the disk of an adopted image is offline, nothing is given up.
func TestOfflineImageIsNotPoisoned(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world, _ *Volume) {
		w.want["adopted"] = w.random(64 << 10)
		putImage(t, w.disk.Mem, w.want["adopted"])
		v, err := w.group.CreateVolume(VolumeSpec{Name: "adopted", Adopt: imagePath})
		must(t, err)
		w.stop(false)
		must(t, w.open())
		raw, _ := baseNames(scenarioDir, v.id)
		w.disk.breakPage(raw, wholeFile)

		if err := w.replicate(); !unreadable(err) {
			t.Fatalf("got %v, want a read error", err)
		}

		w.disk.breakPage("", 0)
		w.mustReplicate()
		same(t, "the provider's copy", w.provider["adopted"], w.want["adopted"])
	})
}

// The state hash that commits carry forward does not show a change that the gateway has lost track
// of. CheckState does.
func TestCheckState(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world, v *Volume) {
		w.write()
		must(t, v.CheckState(t.Context()))
		raw, leaves := baseNames(scenarioDir, v.id)
		must(t, errors.Join(w.disk.Corrupt(raw, mib, 1), w.disk.Corrupt(leaves, leaf.EntryOffset(mib/leaf.BlockSize), 1)))
		if err := v.CheckState(t.Context()); !errors.Is(err, ErrStateDiffers) {
			t.Errorf("got %v, want %v", err, ErrStateDiffers)
		}
	})
}

func TestRepairContinuesPastABlockThatTheProviderHasLost(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world, v *Volume) {
		w.put(v, mib, w.random(3*leaf.BlockSize))
		w.mustReplicate()
		synctest.Wait()

		raw, _ := baseNames(scenarioDir, v.id)
		for i := range int64(3) {
			must(t, w.disk.Corrupt(raw, mib+i*leaf.BlockSize, 1))
		}

		w.group.SetRepairSource(func(_ context.Context, _ ident.Point, _ ident.VolumeID, p []byte, off int64) error {
			if off == mib {
				return errkind.Damaged.Errorf("the block is lost")
			}
			copy(p, w.want["v"][off:])
			return nil
		})

		w.expectUnreadable(v, target.Range{Off: mib, Len: leaf.BlockSize})
	})
}
