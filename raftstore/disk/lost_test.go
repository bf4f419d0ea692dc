package disk

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// showsLoss checks that the disk holds m with poison in the given block, and that only Verify takes
// that for a difference.
func (r *rig) showsLoss(m *moment, block int64) {
	r.tb.Helper()
	want := bytes.Clone(m.content)
	sectors := want[block*leaf.BlockSize : min((block+1)*leaf.BlockSize, m.Size())]
	poison.Fill(r.h.volume, sectors)
	lost := []target.Extent{{Off: block * leaf.BlockSize, Len: int64(len(sectors))}}
	rep, verifyErr := r.Verify(r.tb.Context(), r.h)
	handover, _, handoverErr := r.VerifyUnlessKnown(r.tb.Context(), r.h)
	scrub, scrubErr := r.Scrub(r.tb.Context(), r.h, 0, unpaced)
	err := errors.Join(verifyErr, handoverErr, scrubErr, r.Refill(r.tb.Context(), r.h))
	if err != nil || !slices.Equal(rep.Differences, lost) || rep.StateGot != r.side.From.State || len(handover.Differences) > 0 || scrub != (ScrubResult{}) {
		r.tb.Fatalf("verify %+v, before a handover %+v, scrub %+v: %v", rep, handover, scrub, err)
	}
	if s := r.Status(); s.State != Clean || s.Point != m.point || !slices.Equal(s.Lost, lost) || !bytes.Equal(r.p.content, want) {
		r.tb.Fatalf("status %+v, want point %d without %v", s, m.number, lost)
	}
}

// A lost block costs only itself. It stays listed through updates, growth, a failed write and
// restarts, until it is good again.
func TestFillContinuesPastLostBlock(t *testing.T) {
	for name, heal := range map[string]func(*rig, []byte) error{
		"refilled": func(r *rig, _ []byte) error { return r.Refill(t.Context(), r.h) },
		"repaired": func(r *rig, _ []byte) error { _, err := r.Repair(t.Context(), r.h); return err },
		"overwritten": func(r *rig, content []byte) error {
			content[3*leaf.BlockSize]++
			r.h.add(content)
			return r.Follow(t.Context(), r.h)
		},
	} {
		t.Run(name, func(t *testing.T) {
			h, content := newHistory(1), bytes.Repeat([]byte{7}, 3*leaf.BlockSize+512)
			h.lost = ranges.Set{{Off: 3 * leaf.BlockSize, Len: leaf.BlockSize}}
			r := newRig(t, h, newPlatter(), vfs.NewMem(), Refuse)
			defer r.close()

			for step := range 5 {
				content[0]++
				if step == 2 {
					content = append(content, make([]byte, 2*leaf.BlockSize)...)
				} else if step == 4 { // the lost block becomes a bridge
					content[4*leaf.BlockSize]++
				}

				m := h.add(content)
				if step == 3 {
					r.p.fail = 1
					_ = r.refuses(errWrite)
				}

				r.close()
				r.open()
				r.follow()
				r.showsLoss(m, 3)
			}

			h.lost = nil
			if err := heal(r, content); err != nil || len(r.Status().Lost) > 0 {
				t.Fatalf("lost ranges %v: %v", r.Status().Lost, err)
			}

			r.shows(h.points[h.head])
		})
	}
}

// The store loses a block that an interrupted change has already written. The disk's copy is then
// the last one.
func TestRedoKeepsTheLastCopy(t *testing.T) {
	h := newHistory(1)
	m := h.add(slices.Concat(bytes.Repeat([]byte{7}, leaf.BlockSize), make([]byte, 8*leaf.BlockSize), bytes.Repeat([]byte{8}, 512)))
	r := newRig(t, h, newPlatter(), vfs.NewMem(), Refuse)
	defer r.close()
	r.p.fail = 3 // after the gap is zeroed and one block is written
	_ = r.refuses(errWrite)
	h.lost = ranges.Set{{Off: int64(bytes.IndexAny(r.p.content, "\x07\x08")), Len: 512}}
	r.follow()
	r.shows(m)
}
