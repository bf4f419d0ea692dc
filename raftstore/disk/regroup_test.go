package disk

import (
	"bytes"
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable/durabletest"
)

// movedOn fills a disk, and returns the history of its volume in another group, which has none of
// the earlier points.
func movedOn(t *testing.T, p *platter, fs vfs.FS) *history {
	old, h := newHistory(1), newHistory(2)
	p.created = true
	r := newRig(t, old, p, fs, Refuse)
	m := old.add(bytes.Repeat([]byte{1}, 100<<10+512))
	r.follow()
	r.close()
	h.volume = old.volume
	h.add(h.mutated(m.content, true))
	return h
}

func TestRegroupCrashAtEveryStep(t *testing.T) {
	rec, p := durabletest.New(t, 1), newPlatter()
	h := movedOn(t, p, rec)
	p.step, rec.See = rec.Step, func() any { return p.crash(h.rng) }
	r := newRig(t, h, p, rec, Refuse)
	rec.Start()
	r.follow()
	r.shows(h.points[0])

	for _, c := range rec.Stop() {
		r := newRig(t, h, c.Seen.(*platter), c.FS, Refuse)
		r.follow()
		r.shows(h.points[0])
		r.close()
	}
}

// A foreign write is detected even if the device has no stamp and its point has been deleted (G7).
func TestRegroupNoticesForeignWrite(t *testing.T) {
	fs, p := durabletest.New(t, 1), newPlatter()
	h := movedOn(t, p, fs)
	p.content[9000]++
	before := bytes.Clone(p.content)

	r := newRig(t, h, p, fs, Refuse)
	if _, err := r.Verify(t.Context(), h); !errors.Is(err, ErrNoPoint) {
		t.Errorf("verified before it has a point of the group: %v", err)
	}
	if err := r.Follow(t.Context(), h); !errors.Is(err, ErrConflict) || !bytes.Equal(p.content, before) {
		t.Fatalf("the disk was not left as it is: %v", err)
	}
	if done, err := r.Repair(t.Context(), h); err != nil || done.Saved == "" {
		t.Fatalf("%+v, %v", done, err)
	}

	r.shows(h.points[0])
}
