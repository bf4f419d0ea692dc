package intercept

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/crc32c"
	"github.com/weirstor/weir/tests/testenv"
)

// inPlaceCase has an outdated group and three states of its volumes. Volume a grows, b is an
// adopted image, c shrinks, and d is new.
type inPlaceCase struct {
	origins  [2]Origin
	contents [2][][]byte
	old      [][]byte
}

const (
	outdatedDir  = "/data/group"
	restoringDir = "/data/group.restoring"
	adoptedImage = "/images/b"
)

func optionsOn(fsys vfs.FS) Options {
	return Options{FS: fsys, LogBudget: mib, SegmentBytes: 128 << 10, foreground: true}
}

func noError(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func newInPlaceCase(t *testing.T, seed uint64) (*inPlaceCase, *vfstest.Mem) {
	rng, mem, c := rand.New(rand.NewPCG(seed, 0)), vfstest.NewMem(seed), new(inPlaceCase)
	_, c.old = filled(rng, 16<<10+512, 16<<10, 24<<10)
	for i := range c.origins {
		c.origins[i], c.contents[i] = filled(rng, 24<<10, 20<<10, 12<<10+512, 8<<10)
	}

	later := &c.origins[1]
	later.Point.Group = c.origins[0].Point.Group

	for i, content := range c.contents[1] {
		v := &later.Volumes[i]
		v.ID, v.State = c.origins[0].Volumes[i].ID, leaf.State{}
		for block, l := range (leaf.Scheme{}).Append(nil, 0, content) {
			v.State = v.State.Replace(v.ID, uint64(block), 0, l)
		}
	}

	noError(t, mem.MkdirAll("/images"), durable.On(mem).Create(adoptedImage, c.old[1]))
	g, err := CreateWithID(outdatedDir, optionsOn(mem), later.Point.Group)
	noError(t, err)
	g.SetReplication(false)

	for i, content := range c.old {
		spec := VolumeSpec{
			ID:        later.Volumes[i].ID,
			Name:      later.Volumes[i].Name,
			Size:      int64(len(content)),
			BlockSize: 512,
		}

		if i == 1 {
			spec.Adopt = adoptedImage
		}

		v, err := g.CreateVolume(spec)
		noError(t, err)
		if i != 1 {
			noError(t, v.WriteAt(content, 0, true))
		}
	}

	noError(t, g.catalog.awaitImage(volume(t, g, "b").base))
	g.SetReplication(true)
	copy(c.old[0][512:], "a write that is only in the log")
	noError(t, volume(t, g, "a").WriteAt(c.old[0][512:1024], 512, true), g.Close())
	return c, mem
}

// overwrite keeps the first point, and writes the second one. It records the kept point in p.
func (c *inPlaceCase) overwrite(ctx context.Context, p *InPlace) error {
	r, err := p.BeginRestore(ctx, restoringDir, optionsOn(p.Over.opt.FS), c.origins[0], nil)
	if err != nil {
		return err
	}
	defer r.Abort()

	if err := c.write(r, 0); err != nil {
		return err
	}

	err = r.Keep(func(o Origin) error {
		p.Kept = o.Point
		return nil
	})
	if err != nil {
		return err
	}
	return c.write(r, 1)
}

func (c *inPlaceCase) write(r *Restoring, point int) error {
	err := r.Retarget(context.Background(), c.origins[point])
	for i, content := range c.contents[point] {
		for off := 0; off < len(content) && err == nil; off += leaf.BlockSize {
			err = r.WriteAt(i, content[off:min(off+leaf.BlockSize, len(content))], int64(off))
		}
		if err == nil {
			err = r.Sync(i)
		}
	}
	return err
}

func openWith(t *testing.T, fsys vfs.FS, dir string, want [][]byte) *Group {
	t.Helper()
	g, err := Open(dir, optionsOn(fsys))
	noError(t, err)
	for i, content := range want {
		if v := g.Volumes()[i]; !bytes.Equal(contentOf(t, v), content) {
			t.Fatalf("volume %s in %s has the wrong content", v.Name(), dir)
		}
	}
	return g
}

// checkUndo requires that the group becomes writable with its old content, and that the adopted
// image is exactly as before.
func (c *inPlaceCase) checkUndo(t *testing.T, mem *vfstest.Mem) {
	g := openWith(t, mem, outdatedDir, c.old)
	if HasSavedBlocks(mem, outdatedDir) && !errors.Is(g.Err(), target.ErrFenced) {
		t.Fatal("an overwritten group accepts writes")
	}

	noError(t, g.UndoInPlace(t.Context()))
	_ = g.Close() // it is fenced
	mem = mem.AfterPowerLoss()
	g = openWith(t, mem, outdatedDir, c.old)
	noError(t, g.Close())
	f, err := mem.Open(adoptedImage)
	noError(t, err)

	if image, _ := io.ReadAll(io.NewSectionReader(f, 0, mib)); !bytes.Equal(image, c.old[1]) {
		t.Fatal("the adopted image is not as before")
	}
}

// checkFinish completes the first point. If that was kept, it needs no write.
func (c *inPlaceCase) checkFinish(t *testing.T, mem *vfstest.Mem, kept ident.Point) {
	g := openWith(t, mem, outdatedDir, c.old)
	r, err := InPlace{Over: g, Kept: kept}.BeginRestore(t.Context(), restoringDir, optionsOn(mem), c.origins[0], nil)
	noError(t, err)

	if kept.IsZero() {
		noError(t, c.write(r, 0))
	}

	noError(t, r.Finish())
	_ = g.Close() // it is fenced
	noError(t, MoveBases(mem, outdatedDir, restoringDir), MoveBases(mem, outdatedDir, restoringDir))
	g = openWith(t, mem.AfterPowerLoss(), restoringDir, c.contents[0])
	defer closeGroup(t, g)

	shrunk := volume(t, g, "c")
	noError(t, shrunk.Resize(24<<10))
	if !leaf.IsZero(contentOf(t, shrunk)[len(c.contents[0][2]):]) || volume(t, g, "b").Image() != adoptedImage {
		t.Fatal("old content has reappeared, or the image is no longer adopted")
	}
}

// After a fault at any operation of a restore in place or of its undo, the outdated group has its
// old content, and the restore can be both undone and finished.
func TestInPlaceFaultAtEveryOperation(t *testing.T) {
	seed, step := testenv.Seed(t), 1
	if testing.Short() {
		step = 23
	}

	c, start := newInPlaceCase(t, seed)
	for _, fault := range []error{vfstest.ErrPowerLost, syscall.EIO} {
		for n, failed := 1+int(seed%uint64(step)), true; failed; n += step {
			mem := start.IfPowerLost()
			p := InPlace{Over: openWith(t, mem, outdatedDir, c.old)}

			at := mem.Ops() + n
			mem.SetHook(func(op vfstest.Op) error {
				if op.Number == at {
					return fault
				}
				return nil
			})

			if c.overwrite(t.Context(), &p) == nil {
				p.Kept = ident.Point{}
				_ = p.Over.UndoInPlace(t.Context()) // it may meet the fault
			}

			failed = mem.Ops() >= at
			after := mem.AfterPowerLoss()
			_ = p.Over.Close() // its disk is off
			c.checkUndo(t, after.IfPowerLost())
			c.checkFinish(t, after, p.Kept)
		}
	}
}

// Damage to the files that preserve the kept point never gives a wrong point, and never prevents
// the undo. Each list has a backup.
func TestKeptPointDamageSweep(t *testing.T) {
	c, built := newInPlaceCase(t, testenv.Seed(t))
	p := InPlace{Over: openWith(t, built, outdatedDir, c.old)}
	noError(t, c.overwrite(t.Context(), &p))
	_ = p.Over.Close() // it is fenced

	names, err := built.List(restoringDir)
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, keptPrefix) })
	if err != nil || len(names) == 0 {
		t.Fatalf("no point is kept: %v", err)
	}
	if testing.Short() {
		names = names[:3]
	}

	for _, name := range names {
		for _, content := range [][]byte{nil, {}, bytes.Repeat([]byte{7}, 32<<10)} {
			mem, path := built.IfPowerLost(), filepath.Join(restoringDir, name)
			noError(t, mem.Remove(path), mem.SyncDir(restoringDir))
			if content != nil {
				noError(t, durable.On(mem).Create(path, content))
			}

			if !strings.HasSuffix(name, rawSuffix) {
				c.checkFinish(t, mem, p.Kept)
				continue
			}

			g := openWith(t, mem, outdatedDir, c.old)
			r, err := InPlace{Over: g, Kept: p.Kept}.BeginRestore(t.Context(), restoringDir, optionsOn(mem), c.origins[0], nil)
			finished := err == nil && r.Finish() == nil
			_ = g.Close() // it is fenced
			c.checkUndo(t, mem.IfPowerLost())

			if finished { // the lost blocks may have been zeroes
				noError(t, MoveBases(mem, outdatedDir, restoringDir))
				closeGroup(t, openWith(t, mem, restoringDir, c.contents[0]))
			}
		}
	}
}

func FuzzSavedList(f *testing.F) {
	entry := []byte{1, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0}
	f.Add(int64(mib), int64(1), entry)
	f.Fuzz(func(t *testing.T, size, count int64, entries []byte) {
		want := savedHeader{size: size, ranges: count, sum: crc32c.Sum(entries)}
		list := slices.Concat(want.encode(), make([]byte, savedRangesStart-savedHeaderBytes), entries)
		var blocks roaring64.Bitmap
		got, err := decodeSavedList(bytes.NewReader(list), &blocks)
		if err == nil && (got != want || blocks.GetCardinality() > uint64(count)*savedRunBlocks) {
			t.Fatalf("header %+v with %d blocks, want %+v", got, blocks.GetCardinality(), want)
		}
	})
}

// buildFailback kills a group with unsent writes after a restore in place has overwritten parts of
// its volume. The next start undoes that.
func buildFailback(w *world) {
	w.start()
	w.write()

	v := volume(w.t, w.group, "v")
	o := Origin{
		Point: w.group.Ledger().Committed,
		Volumes: []OriginVolume{{
			ID:        v.id,
			Name:      "v",
			Size:      v.Size(),
			BlockSize: 512,
		}},
	}

	r, err := InPlace{Over: w.group}.BeginRestore(w.t.Context(), restoringDir, w.options(), o, nil)
	must(w.t, err)
	for i := range int64(2) {
		w.older = w.disk.IfPowerLost()
		noError(w.t, r.WriteAt(0, w.random(32<<10), i*48<<10), r.Sync(0))
	}

	r.Abort()
	w.stop(true)

	w.resume = func(w *world) error {
		_ = w.read() // it fails the test for wrong data
		err := w.group.UndoInPlace(w.t.Context())
		_ = w.group.Close() // it is fenced
		opened := w.open()
		if NeedsAcceptLoss(opened) {
			w.acceptLoss = true
			opened = w.open()
		}
		must(w.t, opened)
		return err
	}
}
