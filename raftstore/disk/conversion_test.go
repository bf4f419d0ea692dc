package disk

import (
	"bytes"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable/durabletest"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/leaf/leaftest"
	"github.com/weirstor/weir/target/ranges"
)

var testKey, _ = leaf.KeyOf(bytes.Repeat([]byte{1}, leaf.KeyBytes))

// plant changes the disk behind Weir's back, as an earlier release did by skipping a write.
func (p *platter) plant(block int, data []byte) {
	copy(p.content[block*leaf.BlockSize:], data)
	copy(p.synced[block*leaf.BlockSize:], data)
}

// deceivedRig returns a clean disk of 8 blocks. Blocks 2 and 6 are wrong, but have the right unkeyed
// leaves.
func deceivedRig(t *testing.T, fs vfs.FS) (r *rig, content []byte) {
	right, wrong := leaftest.Colliding(t)
	h, p := newHistory(1), newPlatter()
	p.created = true
	r, content = newRig(t, h, p, fs, Refuse), bytes.Repeat(right, 8)
	h.add(content)
	r.follow()
	p.plant(2, wrong)
	p.plant(6, wrong)
	return r, content
}

func TestConversionRewritesOnlyWrongBlocks(t *testing.T) {
	r, content := deceivedRig(t, vfs.NewMem())
	var log strings.Builder
	r.opt.Logger = slog.New(slog.NewTextHandler(&log, nil))
	before := r.Status().AppliedBytes

	for i, boundary := range []int64{4, leaf.AllBlocks} {
		r.h.scheme = testKey.Below(boundary)
		r.h.add(content)
		r.follow()

		converted := min(boundary*leaf.BlockSize, int64(len(content)))
		if !bytes.Equal(r.p.content[:converted], content[:converted]) {
			t.Fatalf("a block below %d is still wrong", boundary)
		}
		if written := r.Status().AppliedBytes - before; written != int64(i+1)*leaf.BlockSize {
			t.Errorf("%d bytes were written for %d wrong blocks", written, i+1)
		}
	}

	r.shows(r.h.points[2])
	if !strings.Contains(log.String(), "blocks=1 first_offset=8192") || !strings.Contains(log.String(), "first_offset=24576") {
		t.Errorf("the log does not name the wrong blocks: %s", &log)
	}
}

func TestConversionNoticesForeignWrite(t *testing.T) {
	r, content := deceivedRig(t, vfs.NewMem())
	r.p.plant(4, []byte("foreign"))
	before := bytes.Clone(r.p.content)

	r.h.scheme = testKey.Scheme()
	r.h.add(content)
	r.refuses(ErrConflict)
	if conflicts := r.Status().Conflicts; len(conflicts) != 1 || conflicts[0].Off != 4*leaf.BlockSize || !bytes.Equal(r.p.content, before) {
		t.Errorf("conflicts %v, or the disk was written", conflicts)
	}
}

func TestKeyedDiskIsNotDeceived(t *testing.T) {
	r, content := deceivedRig(t, vfs.NewMem())
	r.h.scheme = testKey.Scheme()
	m := r.h.add(content)
	r.follow()

	_, wrong := leaftest.Colliding(t)
	r.p.plant(3, wrong)
	if report, err := r.Verify(t.Context(), r.h); err != nil || report.Differing != 1 {
		t.Fatalf("%+v, %v", report, err)
	}
	if _, err := r.Repair(t.Context(), r.h); err != nil {
		t.Fatal(err)
	}
	r.shows(m)
}

// A block that is lost in the store stays on the disk if it has the keyed leaf, and otherwise becomes
// poison until it can be read.
func TestConversionOfLostBlocks(t *testing.T) {
	r, content := deceivedRig(t, vfs.NewMem())
	r.h.lost = ranges.Set{{Off: leaf.BlockSize, Len: 2 * leaf.BlockSize}}
	for _, boundary := range []int64{4, leaf.AllBlocks} {
		r.h.scheme = testKey.Below(boundary)
		r.h.add(content)
		r.follow()
		if lost := r.Status().Lost; len(lost) != 1 || lost[0].Off != 2*leaf.BlockSize || lost[0].Len != leaf.BlockSize {
			t.Fatalf("lost %v", lost)
		}
	}

	r.h.lost = nil
	if err := r.Refill(t.Context(), r.h); err != nil {
		t.Fatal(err)
	}
	r.shows(r.h.points[2])
}

// The new group of a volume has converted more than the old one had.
func TestRegroupAcrossABoundary(t *testing.T) {
	for _, foreign := range []bool{false, true} {
		fs := vfs.NewMem()
		old, content := deceivedRig(t, fs)
		old.h.scheme = testKey.Below(4)
		old.h.add(content)
		old.follow()
		old.close()

		h := newHistory(2)
		h.volume, h.scheme = old.h.volume, testKey.Scheme()
		m := h.add(content)
		r := newRig(t, h, old.p, fs, Refuse)
		if foreign {
			r.p.plant(5, []byte("foreign"))
			r.refuses(ErrConflict)
			continue
		}

		r.follow()
		r.shows(m)
	}
}

// TestConversionCrashAtEveryStep converts a disk with wrong blocks in pieces, while the volume is
// written, also with colliding blocks, and grows. After a crash at any step, the disk ends up right.
func TestConversionCrashAtEveryStep(t *testing.T) {
	first, second := leaftest.Colliding(t)
	for seed := range uint64(3) {
		t.Log("seed", seed)
		rec, rng := durabletest.New(t, seed), rand.New(rand.NewPCG(seed, 9))
		r, content := deceivedRig(t, rec)
		r.h.rng = rng
		r.p.step, rec.See = rec.Step, func() any { return crashed{p: r.p.crash(rng), to: r.h.head} }
		rec.Start()

		for i, boundary := range []int64{1, 3, 3, 7, leaf.AllBlocks} {
			content = slices.Concat(content, make([]byte, i%2*512))
			copy(content[rng.IntN(len(content)-100):], "written")
			copy(content[rng.IntN(8)*leaf.BlockSize:], [][]byte{first, second}[rng.IntN(2)])
			r.h.scheme = testKey.Below(boundary)
			r.h.add(content)
			r.follow()
		}

		last := r.h.points[r.h.head]
		r.shows(last)

		for _, c := range rec.Stop() {
			seen := c.Seen.(crashed)
			again := newRig(t, r.h, seen.p, c.FS, Refuse)
			for _, r.h.head = range []int{seen.to, len(r.h.points) - 1} {
				again.follow()
			}
			again.shows(last)
			again.close()
		}
	}
}

// testdata/keyed.weir is the sidecar that release 0.9.0 writes for a partly converted volume.
func TestKeyedSidecarFormat(t *testing.T) {
	fixture, err := os.ReadFile("testdata/keyed.weir")
	if err != nil {
		t.Fatal(err)
	}
	side, err := decodeSidecar(fixture)
	if err != nil {
		t.Fatal(err)
	}

	if scheme, ok := side.From.Scheme.withKey(testKey); !ok || scheme != testKey.Below(4) || !bytes.Equal(side.encode(), fixture) {
		t.Errorf("the sidecar is %+v", side)
	}
	if _, ok := side.From.Scheme.withKey(leaf.NewKey()); ok {
		t.Error("another key is accepted")
	}
}
