package intercept

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/tests/testenv"
)

// filled returns an Origin with random content, and the content of each volume.
func filled(rng *rand.Rand, sizes ...int64) (Origin, [][]byte) {
	o := Origin{Point: ident.Point{
		Group:    ident.GroupID{UUID: ident.NewUUID()},
		Timeline: ident.Timeline{UUID: ident.NewUUID()},
		End:      4711,
	}}

	var all [][]byte
	for i, size := range sizes {
		v := OriginVolume{
			ID:        ident.VolumeID{UUID: ident.NewUUID()},
			Name:      string(rune('a' + i)),
			Size:      size,
			BlockSize: 512,
		}

		b := make([]byte, size)
		for off := int64(0); off < size; off += leaf.BlockSize {
			block := b[off:min(off+leaf.BlockSize, size)]
			if rng.IntN(3) > 0 {
				for j := range block {
					block[j] = byte(rng.Uint32())
				}
			}
			v.State = v.State.Replace(v.ID, uint64(off/leaf.BlockSize), 0, leaf.Key{}.Of(block))
		}

		o.Volumes, all = append(o.Volumes, v), append(all, b)
	}

	return o, all
}

// fillFrom writes all non-zero blocks of content to r.
func fillFrom(t *testing.T, r *Restoring, content [][]byte) {
	t.Helper()
	for i, b := range content {
		for off := 0; off < len(b); off += leaf.BlockSize {
			if block := b[off:min(off+leaf.BlockSize, len(b))]; !leaf.IsZero(block) {
				if err := r.WriteAt(i, block, int64(off)); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}

// TestRestore restores into a directory after an abandoned attempt, and then uses the group.
func TestRestore(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	o, want := filled(rng, 1*mib, 300<<10+512)
	dir := filepath.Join(t.TempDir(), "group")
	half, err := restoreEmpty(dir, testOptions(), o)
	if err != nil {
		t.Fatal(err)
	}

	fillFrom(t, half, want[:1])
	if err := half.Finish(); !errors.Is(err, ErrRestored) {
		t.Fatalf("a folder that is half full is finished with %v", err)
	}
	if _, err := Open(dir, testOptions()); !errors.Is(err, ErrNotGroup) {
		t.Fatalf("a folder that is half full opens with %v", err)
	}

	r, err := restoreEmpty(dir, testOptions(), o)
	if err != nil {
		t.Fatal(err)
	}

	fillFrom(t, r, want)
	if err := r.Finish(); err != nil {
		t.Fatal(err)
	}
	if id, err := GroupIn(dir); err != nil || id != o.Point.Group {
		t.Errorf("the folder holds group %s, %v", id, err)
	}
	if _, err := restoreEmpty(dir, testOptions(), o); !errors.Is(err, ErrExists) {
		t.Errorf("restoring over a group: %v", err)
	}

	g, err := Open(dir, testOptions())
	if err != nil {
		t.Fatal(err)
	}
	if l := g.Ledger(); l.Committed != o.Point || l.States[o.Volumes[1].ID] != o.Volumes[1].State || g.Timeline() == o.Point.Timeline {
		t.Errorf("ledger %+v, timeline %s", l, g.Timeline())
	}

	v := volume(t, g, "a")
	if err := v.WriteAt(bytes.Repeat([]byte{7}, 512), 1024, true); err != nil {
		t.Fatal(err)
	}

	copy(want[0][1024:], bytes.Repeat([]byte{7}, 512))
	if end, err := g.Seal(t.Context(), ""); err != nil || end <= o.Point.End {
		t.Errorf("sealed at %d, %v", end, err)
	}

	e, err := g.Next(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if e.First() != o.Point.End+1 || len(e.Volumes()[0].Extents) != 1 || len(e.Volumes()[1].Extents) != 0 {
		t.Errorf("the first epoch begins at %d and changes %+v", e.First(), e.Volumes()[0].Extents)
	}

	g.Requeue(e)
	g = reopen(t, g, dir, testOptions())
	defer closeGroup(t, g)

	for i, v := range g.Volumes() {
		if !bytes.Equal(contentOf(t, v), want[i]) {
			t.Errorf("volume %s differs", v.Name())
		}
	}
}

func TestRestoreRefusesBadRanges(t *testing.T) {
	o, _ := filled(rand.New(rand.NewPCG(1, 1)), 10<<10)
	r, err := restoreEmpty(filepath.Join(t.TempDir(), "group"), testOptions(), o)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Abort()

	for _, x := range []struct{ off, n int64 }{{512, 4096}, {0, 512}, {8192, 4096}, {-4096, 4096}, {12288, 0}} {
		if err := r.WriteAt(0, make([]byte, x.n), x.off); !errors.Is(err, ErrArgument) {
			t.Errorf("%d bytes at %d: %v", x.n, x.off, err)
		}
	}

	if err := r.WriteAt(0, make([]byte, 2048), 8192); err != nil {
		t.Errorf("the short last block: %v", err)
	}
}

// An unwritten image is read against the leaves of its point, and is never changed to match them.
func TestRestoreOnUnwrittenImage(t *testing.T) {
	o, want := filled(rand.New(rand.NewPCG(5, 5)), mib)
	dir, path := filepath.Join(t.TempDir(), "group"), filepath.Join(t.TempDir(), "image")
	damaged := bytes.Clone(want[0])
	damaged[5000] ^= 1
	noError(t, os.WriteFile(path, damaged, 0o600))

	restoreWith := func(content []byte) error {
		r, err := BeginRestoreOn(dir, testOptions(), o, map[ident.VolumeID]Image{o.Volumes[0].ID: {Path: path, Unwritten: true}})
		noError(t, err)
		noError(t, r.StoreLeaves(0, 0, leaf.Scheme{}.Append(nil, 0, content)))
		return r.Finish()
	}

	if err := restoreWith(damaged); !errors.Is(err, ErrRestored) {
		t.Fatalf("with other leaves than those of the point: %v", err)
	}

	noError(t, restoreWith(want[0]))
	g, err := Open(dir, testOptions())
	noError(t, err)
	defer closeGroup(t, g)

	if g.Ledger().Committed != o.Point || g.LocalCopy() != FullCopy {
		t.Errorf("ledger %+v, local copy %v", g.Ledger(), g.LocalCopy())
	}

	v, got := volume(t, g, "a"), make([]byte, mib)
	if err := v.ReadAt(got[:leaf.BlockSize], leaf.BlockSize); !isDamage(err) {
		t.Errorf("reading the damaged block: %v", err)
	}
	if err := v.ReadAt(got[8192:], 8192); err != nil || !bytes.Equal(got[8192:], want[0][8192:]) {
		t.Errorf("the other blocks differ: %v", err)
	}
	if image, _ := os.ReadFile(path); !bytes.Equal(image, damaged) {
		t.Error("the image was changed")
	}
}

// TestRestoreOn adopts images as the volumes of a group that continues from a point.
func TestRestoreOn(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 3))
	o, want := filled(rng, 1*mib, 256<<10)
	dir, images := filepath.Join(t.TempDir(), "group"), make(map[ident.VolumeID]Image)
	if _, err := BeginRestoreOn(dir, testOptions(), o, images); !errors.Is(err, ErrImage) {
		t.Fatalf("without images: %v", err)
	}

	for i, v := range o.Volumes {
		want[i][100] ^= 1 // the image differs from the point
		images[v.ID] = Image{Path: filepath.Join(t.TempDir(), v.Name)}
		if err := os.WriteFile(images[v.ID].Path, want[i], 0o600); err != nil {
			t.Fatal(err)
		}
	}

	r, err := BeginRestoreOn(dir, testOptions(), o, images)
	noError(t, err)
	noError(t, r.Finish())

	g, err := Open(dir, testOptions())
	if err != nil {
		t.Fatal(err)
	}
	if l := g.Ledger(); !l.Committed.IsZero() || len(l.States) != 0 {
		t.Errorf("the group knows commits: %+v", l)
	}

	for i, v := range g.Volumes() {
		if _, going := v.FirstSync(); going || v.ID() != o.Volumes[i].ID || v.Image() != images[v.ID()].Path || !bytes.Equal(contentOf(t, v), want[i]) {
			t.Errorf("volume %s is not its image", v.Name())
		}
	}

	if end, err := g.Seal(t.Context(), "first"); err != nil || end <= o.Point.End {
		t.Errorf("sealed at %d, %v; the point ends at %d", end, err, o.Point.End)
	}

	closeGroup(t, reopen(t, g, dir, testOptions()))
}

func TestOldContent(t *testing.T) {
	o, want := filled(rand.New(rand.NewPCG(4, 4)), 1*mib)
	dir := filepath.Join(t.TempDir(), "group")
	r, err := restoreEmpty(dir, testOptions(), o)
	if err != nil {
		t.Fatal(err)
	}

	fillFrom(t, r, want)
	if err := r.Finish(); err != nil {
		t.Fatal(err)
	}

	old := OpenOldContent(testOptions().withDefaults().FS, dir)
	defer old.Close()

	p := make([]byte, 8192)
	if !old.ReadAt(o.Volumes[0].ID, p, 4096) || !bytes.Equal(p, want[0][4096:4096+8192]) {
		t.Error("the base reads something else")
	}
	if old.ReadAt(o.Volumes[0].ID, p, 1*mib-4096) || old.ReadAt(ident.VolumeID{UUID: ident.NewUUID()}, p, 0) {
		t.Error("read beyond the end, or of a volume that is not there")
	}
}

// restoreEmpty is like BeginRestore, but discards the content that an earlier attempt left.
func restoreEmpty(dir string, opt Options, o Origin) (*Restoring, error) {
	return restore(dir, opt, o, &Restoring{})
}
