package disk

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable/durabletest"
	"github.com/weirstor/weir/target/ranges"
)

// arriving presents all points of a history as partial.
type arriving struct{ *history }

func (arriving) Newest(...uint64) (Content, error)    { return nil, nil }
func (v arriving) Arrived(...uint64) (Content, error) { return v.history.Newest() }

func (p *platter) truncate() error {
	p.step()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.content = nil
	clear(p.dirty)
	return nil
}

func (p *platter) syncStamp() error { return nil }

const partBytes = 32 << 10

// addParts adds a point of four parts, each of which is filled with the given byte.
func (h *history) addParts(parts ...byte) *moment {
	content := make([]byte, 4*partBytes)
	for i, b := range parts {
		copy(content[i*partBytes:], bytes.Repeat([]byte{b}, partBytes))
	}
	return h.add(content)
}

// arrive offers the newest point of h as a partial one, and checks that the disk does not present
// it.
func arrive(t *testing.T, d *Disk, h *history) {
	t.Helper()
	if err := d.Follow(t.Context(), arriving{h}); err != nil {
		t.Fatal(err)
	}
	_, _, err := d.VerifyUnlessKnown(t.Context(), h)
	if s := d.Status(); s.State != Fresh || !s.Point.IsZero() || s.Number != 0 || !errors.Is(err, ErrNoPoint) {
		t.Fatalf("during the first copy, the disk has the status %+v, and verifying it returns %v", s, err)
	}
}

func TestPrefillWritesEachPartOnce(t *testing.T) {
	r := newRealDisk(t, Refuse)
	for n := 1; n <= 3; n++ {
		m := r.h.addParts([]byte{1, 2, 3}[:n]...)
		arrive(t, r.Disk, r.h)
		if got := r.Status().AppliedBytes; got != int64(n)*partBytes || !slices.Contains(r.NeededPoints(), m.number) {
			t.Fatalf("after %d parts, %d bytes are written and the points %v are pinned", n, got, r.NeededPoints())
		}
	}

	r.shows(r.h.addParts(1, 2, 3, 4))
	if got := r.Status().AppliedBytes; got != 4*partBytes {
		t.Errorf("%d bytes are written, want %d", got, 4*partBytes)
	}
}

// The complete point zeroes a part that a partial point has filled, so content that survives a
// crash would show.
func TestPrefillCrashAtEveryStep(t *testing.T) {
	h, p, rec, rng := newHistory(1), newPlatter(), durabletest.New(t, 1), rand.New(rand.NewPCG(1, 9))
	p.step = rec.Step
	var platters []*platter
	rec.See = func() any {
		platters = append(platters, p.crash(rng))
		return nil
	}

	r := newRig(t, h, p, rec, Refuse)
	rec.Start()
	h.addParts(1)
	arrive(t, r.Disk, h)
	r.close()
	r.open()
	arrive(t, r.Disk, h)
	h.addParts(1, 2, 3)
	arrive(t, r.Disk, h)
	last := h.addParts(0, 2, 5, 4)
	r.follow()
	r.shows(last)

	for i, c := range rec.Stop() {
		recovered(t, h, crashed{Crash: c, p: platters[i], from: -1, to: 2})
	}
}

func TestFailedPrefillEndsEqual(t *testing.T) {
	for name, fault := range map[string]func(r *rig){
		"a write fails":    func(r *rig) { r.p.fail = 1 },
		"a point is gone":  func(r *rig) { r.h.points[0].gone = true },
		"a block is lost":  func(r *rig) { r.h.lost = ranges.Set{{Off: partBytes, Len: 1}} },
		"the node crashes": func(r *rig) { r.p.used = false; r.open() },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, newHistory(1), newPlatter(), vfs.NewMem(), Refuse)
			r.h.addParts(1)
			arrive(t, r.Disk, r.h)
			fault(r)
			r.h.addParts(1, 2)
			arrive(t, r.Disk, r.h)
			r.h.lost = nil
			last := r.h.addParts(0, 2, 3)
			r.follow()
			r.shows(last)
		})
	}
}

func TestPrefillKeepsForeignContent(t *testing.T) {
	foreign := bytes.Repeat([]byte{9}, 4*partBytes)
	for _, when := range []string{"written before", "written during", "replaced"} {
		t.Run(when, func(t *testing.T) {
			r := newRealDisk(t, Refuse)
			if r.h.addParts(1); when != "written before" {
				arrive(t, r.Disk, r.h)
			}

			var err error
			if when == "replaced" {
				err = os.Remove(r.spec.Place)
			}
			if err := errors.Join(err, os.WriteFile(r.spec.Place, foreign, 0o600)); err != nil {
				t.Fatal(err)
			}

			arrive(t, r.Disk, r.h)
			r.h.addParts(1, 2)
			err = r.Follow(t.Context(), r.h)
			if got, _ := os.ReadFile(r.spec.Place); !errors.Is(err, ErrConflict) || !bytes.Equal(got, foreign) {
				t.Errorf("the file was overwritten, or the error is not a conflict: %v", err)
			}
		})
	}
}

func TestDetachEmptiesAPrefilledFile(t *testing.T) {
	r := newRealDisk(t, Refuse)
	r.h.addParts(1)
	arrive(t, r.Disk, r.h)
	if err := r.Detach(); err != nil {
		t.Fatal(err)
	}
	content, err := os.ReadFile(r.spec.Place)
	if side, _ := loadSidecar(vfs.Default, r.records.sidecarPath()); err != nil || len(content) > 0 || side != nil {
		t.Errorf("%d bytes and the sidecar %+v are left: %v", len(content), side, err)
	}
}

// After a crash, the stamp shows whether the file still has the content of the prefill.
func TestPrefilledFileAfterACrash(t *testing.T) {
	for _, foreign := range []bool{false, true} {
		r := newRealDisk(t, Refuse)
		r.h.addParts(1)
		arrive(t, r.Disk, r.h)

		if err := r.disconnect(); err != nil {
			t.Fatal(err)
		}

		r.side, r.prefill = nil, prefill{}
		last := r.h.addParts(0, 2)
		if !foreign {
			r.shows(last)
			continue
		}

		err := errors.Join(os.WriteFile(r.spec.Place, []byte("foreign"), 0o600), r.Follow(t.Context(), r.h))
		if got, _ := os.ReadFile(r.spec.Place); !errors.Is(err, ErrConflict) || string(got) != "foreign" {
			t.Errorf("the file was overwritten, or the error is not a conflict: %v", err)
		}
	}
}

// testdata/prefill.weir is the sidecar that release 0.5.0 leaves if it crashes while it writes a
// partial point.
func TestPrefillSidecarFormat(t *testing.T) {
	r := newRealDisk(t, Refuse)
	fixture, err := os.ReadFile("testdata/prefill.weir")
	err = errors.Join(err, os.WriteFile(r.records.sidecarPath(), fixture, 0o600), os.WriteFile(r.spec.Place, bytes.Repeat([]byte{1}, partBytes), 0o600))
	if err != nil {
		t.Fatal(err)
	}

	side, err := decodeSidecar(fixture)
	if err != nil {
		t.Fatal(err)
	}

	r.h.group, r.h.volume, r.spec.Group, r.spec.Volume = side.Group, side.Volume, side.Group, side.Volume
	r.restart()
	r.shows(r.h.addParts(0, 2))
}
