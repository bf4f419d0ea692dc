package disk

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/durable/durabletest"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/errkind"
	"github.com/weirstor/weir/tests/testenv"
)

// Repair finds foreign writes on a disk, saves them and restores the point, and the disk then
// resumes. This works both before the writes were detected and when the disk is already in
// conflict.
func TestRepair(t *testing.T) {
	for name, noticed := range map[string]bool{"not noticed": false, "in conflict": true} {
		t.Run(name, func(t *testing.T) {
			h, mem, p := newHistory(2), vfs.NewMem(), newPlatter()
			p.created = true
			r := newRig(t, h, p, mem, Refuse)
			base := h.add(bytes.Repeat([]byte{1}, 64<<10))
			r.follow()

			if rep, err := r.Repair(context.Background(), h); err != nil || rep.Found.Differing != 0 || rep.Saved != "" || rep.After.Blocks != 0 {
				t.Fatalf("a sound disk: %+v, %v", rep, err)
			}

			r.tamper(3, 4, 9)
			next := bytes.Clone(base.content)
			copy(next[3*leaf.BlockSize:], bytes.Repeat([]byte{2}, 2*leaf.BlockSize))
			last := h.add(next)

			if noticed {
				r.refuses(ErrConflict)
				r.close()
				r.open()
			}

			rep, err := r.Repair(context.Background(), h)
			if err != nil {
				t.Fatal(err)
			}

			want := []target.Extent{{Off: 3 * leaf.BlockSize, Len: 2 * leaf.BlockSize}, {Off: 9 * leaf.BlockSize, Len: leaf.BlockSize}}
			if rep.Found.Differing != 3 || len(rep.Found.Differences) != 2 || rep.Found.Differences[0] != want[0] ||
				rep.Found.Differences[1] != want[1] || rep.Found.Point != base.point || rep.Found.StateMatch() {
				t.Errorf("found %+v", rep.Found)
			}

			if rep.After.Differing != 0 || !rep.After.StateMatch() || rep.After.Blocks != 16 {
				t.Errorf("afterwards %+v", rep.After)
			}

			r.shows(base)
			checkSaved(t, mem, Overwrite, base)
			if !strings.Contains(rep.Saved, "-saved-") {
				t.Errorf("saved in %q", rep.Saved)
			}

			r.follow()
			r.shows(last)
		})
	}
}

// If the node has lost the disk's point, Repair brings the disk to the newest point, and saves what
// that replaces.
func TestRepairAfterThePointWasLost(t *testing.T) {
	old := bytes.Repeat([]byte{1}, 64<<10)
	for name, content := range map[string][]byte{
		"equal":   old,
		"changed": bytes.Repeat([]byte{2}, len(old)),
		"grown":   bytes.Repeat([]byte{2}, 2*len(old)),
	} {
		t.Run(name, func(t *testing.T) {
			h, mem, p := newHistory(6), vfs.NewMem(), newPlatter()
			p.created = true
			r := newRig(t, h, p, mem, Refuse)
			lost := h.add(old)
			r.follow()
			r.close()
			lost.gone = true
			newest := h.add(content)
			r.open()
			r.refuses(ErrConflict)

			rep, err := r.Repair(t.Context(), h)
			if err != nil {
				t.Fatal(err)
			}

			r.shows(newest)
			differed := !bytes.Equal(old, content)
			if saved := rep.Saved != ""; saved != differed {
				t.Errorf("%d blocks differed, and were saved in %q", rep.Found.Differing, rep.Saved)
			}

			if differed {
				saved, err := durable.ReadFile(mem, rep.Saved, 1<<20)
				if err != nil || !bytes.Contains(saved, old) {
					t.Errorf("%s lacks the replaced content: %v", rep.Saved, err)
				}
			}

			next := h.add(h.mutated(content, false))
			r.follow()
			r.shows(next)
		})
	}
}

// Repair leaves a disk alone if its expected content is unknown.
func TestRepairWithoutPoint(t *testing.T) {
	h, p := newHistory(3), newPlatter()
	p.content = bytes.Repeat([]byte{9}, 64<<10)
	before := bytes.Clone(p.content)
	r := newRig(t, h, p, vfs.NewMem(), Refuse)
	h.add(bytes.Repeat([]byte{1}, 64<<10))
	r.refuses(ErrConflict)

	if _, err := r.Repair(context.Background(), h); !errors.Is(err, ErrNoPoint) {
		t.Errorf("a disk with content of its own: %v", err)
	}
	if !bytes.Equal(before, p.content) {
		t.Error("it was changed")
	}
}

// TestRepairCrash crashes before every operation of a repair. Any data that may have been
// overwritten is already saved, and after the next Follow the disk holds its point or is reported
// as different again.
func TestRepairCrash(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 9))
	h, rec, p := newHistory(4), durabletest.New(t, seed), newPlatter()
	p.created = true
	p.step = rec.Step

	var platters []*platter
	rec.See = func() any {
		platters = append(platters, p.crash(rng))
		return nil
	}

	r := newRig(t, h, p, rec, Refuse)
	base := h.add(h.mutated(make([]byte, 64<<10), false))
	r.follow()
	r.tamper(3, 4, 9)

	if err := p.Sync(); err != nil {
		t.Fatal(err)
	}

	tampered := bytes.Clone(p.content)
	rec.Start()
	if _, err := r.Repair(context.Background(), h); err != nil {
		t.Fatal(err)
	}

	for i, c := range rec.Stop() {
		again := newRig(t, h, platters[i], c.FS, Refuse)
		side, err := loadSidecar(c.FS, again.records.sidecarPath())
		if err != nil {
			t.Fatalf("operation %d: %v", c.Op, err)
		}

		if content := platters[i].content; !bytes.Equal(content, tampered) {
			checkSaved(t, c.FS, Overwrite, base)
			if side.Phase != phaseApplying && !bytes.Equal(content, base.content) {
				t.Fatalf("operation %d: the disk is between two states, its sidecar says %d", c.Op, side.Phase)
			}
		}

		again.follow()
		if _, err := again.Repair(context.Background(), h); err != nil {
			t.Fatalf("operation %d: %v", c.Op, err)
		}

		again.shows(base)
		again.close()
	}
}

// Repair leaves a disk alone that was detached while the repair was waiting, because a guest may be
// running on it.
func TestRepairLetGo(t *testing.T) {
	h, p := newHistory(5), newPlatter()
	p.created = true
	r := newRig(t, h, p, vfs.NewMem(), Refuse)
	h.add(bytes.Repeat([]byte{1}, 64<<10))
	r.follow()
	r.close()
	r.tamper(3)
	before := bytes.Clone(p.content)

	if _, err := r.Repair(context.Background(), h); !errors.Is(err, errkind.Unavailable) {
		t.Errorf("repair: %v, want %v", err, errkind.Unavailable)
	}
	if !bytes.Equal(before, p.content) {
		t.Error("the disk was changed")
	}
	if _, err := r.Verify(context.Background(), h); !errors.Is(err, errkind.Unavailable) {
		t.Errorf("verify: %v, want %v", err, errkind.Unavailable)
	}
}
