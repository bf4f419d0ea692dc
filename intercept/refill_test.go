package intercept

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/tests/testenv"
)

// TestRefill aborts a restore halfway, modifies its files, and resumes it. Existing blocks are
// judged by their content, and the result is correct even when the target point changes.
func TestRefill(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	o, want := filled(rng, 3*mib, 300<<10+512)
	dir := filepath.Join(t.TempDir(), "group")
	r, err := BeginRestore(t.Context(), dir, testOptions(), o, nil)
	if err != nil {
		t.Fatal(err)
	}

	fillFrom(t, r, want[:1])
	if err := r.Complete(); !errors.Is(err, ErrRestored) {
		t.Errorf("half of it is complete: %v", err)
	}

	r.Abort()
	raw, _ := baseNames(dir, o.Volumes[0].ID)
	f, err := os.OpenFile(raw, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte("after the back"), 40<<10); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}

	looked := int64(0)
	r, err = BeginRestore(t.Context(), dir, testOptions(), o, func(done, total int64) {
		if done < looked || done > total {
			t.Errorf("looked at %d of %d after %d", done, total, looked)
		}
		looked = done
	})
	if err != nil || looked != 3*mib+300<<10+512 {
		t.Fatalf("%v, %d bytes were looked at", err, looked)
	}

	differing(t, r, o, want, 1+nonzero(want[1]))
	o, want = another(rng, o, want)
	if err := r.Retarget(context.Background(), o); err != nil {
		t.Fatal(err)
	}
	if n := differing(t, r, o, want, -1); n < 20 {
		t.Errorf("%d blocks differ", n)
	}
	if err := r.Finish(); err != nil {
		t.Fatal(err)
	}

	g, err := Open(dir, testOptions())
	if err != nil {
		t.Fatal(err)
	}
	defer closeGroup(t, g)

	for i, v := range g.Volumes() {
		if !bytes.Equal(contentOf(t, v), want[i]) {
			t.Errorf("volume %s differs", v.Name())
		}
	}
}

// differing writes the blocks that differ and returns their number, which must equal want unless
// want is negative.
func differing(t *testing.T, r *Restoring, o Origin, content [][]byte, want int) (n int) {
	t.Helper()
	for i, b := range content {
		have, err := r.Leaves(i, 0, (len(b)+leaf.BlockSize-1)/leaf.BlockSize)
		if err != nil {
			t.Fatal(err)
		}

		for j, l := range have {
			off := j * leaf.BlockSize
			block := b[off:min(off+leaf.BlockSize, len(b))]
			if l == (leaf.Key{}).Of(block) {
				continue
			}
			n++
			if err := r.WriteAt(i, block, int64(off)); err != nil {
				t.Fatal(err)
			}
		}
	}

	if want >= 0 && n != want {
		t.Errorf("%d blocks differ from point %s, want %d", n, o.Point, want)
	}
	if err := r.Complete(); err != nil {
		t.Error(err)
	}
	return n
}

// another returns a later point in which some blocks have changed, some of them to zeroes.
func another(rng *rand.Rand, o Origin, content [][]byte) (Origin, [][]byte) {
	o.Point.End++
	o.Volumes = append([]OriginVolume(nil), o.Volumes...)

	next := make([][]byte, len(content))
	for i, b := range content {
		next[i] = bytes.Clone(b)

		id := o.Volumes[i].ID
		for off := 0; off < len(b); off += leaf.BlockSize {
			block := next[i][off:min(off+leaf.BlockSize, len(b))]
			was := (leaf.Key{}).Of(block)
			switch rng.IntN(8) {
			case 0:
				clear(block)
			case 1, 2:
				block[rng.IntN(len(block))] ^= 1
			}
			o.Volumes[i].State = o.Volumes[i].State.Replace(id, uint64(off/leaf.BlockSize), was, (leaf.Key{}).Of(block))
		}
	}

	return o, next
}

func nonzero(b []byte) (n int) {
	for off := 0; off < len(b); off += leaf.BlockSize {
		if !leaf.IsZero(b[off:min(off+leaf.BlockSize, len(b))]) {
			n++
		}
	}
	return n
}

// A restore must not write through a base's symlink into somebody's image.
func TestRefillLeavesImagesAlone(t *testing.T) {
	o, _ := filled(rand.New(rand.NewPCG(5, 5)), 1*mib)
	dir, image := t.TempDir(), filepath.Join(t.TempDir(), "image")
	if err := os.WriteFile(image, []byte("somebody's"), 0o600); err != nil {
		t.Fatal(err)
	}

	raw, _ := baseNames(dir, o.Volumes[0].ID)
	if err := os.Symlink(image, raw); err != nil {
		t.Fatal(err)
	}

	r, err := BeginRestore(t.Context(), dir, testOptions(), o, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := r.WriteAt(0, bytes.Repeat([]byte{1}, 4096), 0); err != nil {
		t.Fatal(err)
	}

	r.Abort()
	if b, err := os.ReadFile(image); err != nil || string(b) != "somebody's" {
		t.Errorf("the image holds %.20q, %v", b, err)
	}
}

func TestAimRefuses(t *testing.T) {
	o, _ := filled(rand.New(rand.NewPCG(6, 6)), 1*mib)
	r, err := BeginRestore(t.Context(), filepath.Join(t.TempDir(), "group"), testOptions(), o, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Abort()

	for name, change := range map[string]func(*Origin){
		"larger":        func(o *Origin) { o.Volumes[0].Size *= 2 },
		"another":       func(o *Origin) { o.Volumes[0].ID = ident.VolumeID{UUID: ident.NewUUID()} },
		"none":          func(o *Origin) { o.Volumes = nil },
		"another group": func(o *Origin) { o.Point.Group = ident.GroupID{UUID: ident.NewUUID()} },
		"no point":      func(o *Origin) { o.Point = ident.Point{} },
	} {
		other := o
		other.Volumes = append([]OriginVolume(nil), o.Volumes...)
		change(&other)
		if err := r.Retarget(context.Background(), other); !errors.Is(err, ErrArgument) {
			t.Errorf("%s: %v", name, err)
		}
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r.Abort()

	if _, err := BeginRestore(ctx, r.dir.path, testOptions(), o, nil); !errors.Is(err, context.Canceled) {
		t.Errorf("canceled: %v", err)
	}
}
