package disk

import (
	"bytes"
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

// TestScrubOfDevice changes two blocks of a disk that cannot tell damage from another program's
// writes. Only a policy that allows overwriting them lets the scrub repair it.
func TestScrubOfDevice(t *testing.T) {
	for policy, want := range map[Policy]ScrubResult{Refuse: {Differs: true}, Resync: {Repaired: 2 * leaf.BlockSize}} {
		t.Run(string(policy), func(t *testing.T) {
			h, p := newHistory(2), newPlatter()
			p.created = true
			r := newRig(t, h, p, vfs.NewMem(), policy)
			point := h.add(bytes.Repeat([]byte{1}, 64<<10))
			r.follow()

			if got, err := r.Scrub(t.Context(), h, 0, unpaced); err != nil || got != (ScrubResult{}) {
				t.Fatalf("an intact disk: %+v, %v", got, err)
			}

			r.tamper(3, 9)
			if got, err := r.Scrub(t.Context(), h, 0, unpaced); err != nil || got != want {
				t.Fatalf("got %+v, %v; want %+v", got, err, want)
			}

			if want.Differs {
				r.refuses(ErrConflict)
			} else {
				r.shows(point)
			}
		})
	}
}

// lostPoint is a Volume at which one point has lost its blocks.
type lostPoint struct {
	Volume
	point ident.Point
}

type lostContent struct{ Content }

func (lostContent) ReadAt(p []byte, off int64) error {
	return &target.MediumError{Off: off, Len: int64(len(p)), Err: errors.New("lost")}
}

func (v lostPoint) wrap(c Content, err error) (Content, error) {
	if err == nil && c.Point() == v.point {
		c = lostContent{c}
	}
	return c, err
}

func (v lostPoint) Newest(needs ...uint64) (Content, error) { return v.wrap(v.Volume.Newest(needs...)) }
func (v lostPoint) At(p ident.Point) (Content, error)       { return v.wrap(v.Volume.At(p)) }

func (v lostPoint) Changed(from, to Content, f func(first, count uint64) error) error {
	if lost, ok := to.(lostContent); ok {
		to = lost.Content
	}
	return v.Volume.Changed(from, to, f)
}

func TestFollowSkipsPointWithLostBlocks(t *testing.T) {
	h, p := newHistory(2), newPlatter()
	p.created = true
	r := newRig(t, h, p, vfs.NewMem(), Refuse)
	h.add(bytes.Repeat([]byte{1}, 64<<10))
	r.follow()

	v := lostPoint{h, h.add(bytes.Repeat([]byte{2}, 64<<10)).point}
	if err := r.Follow(t.Context(), v); !errors.Is(err, target.ErrIO) {
		t.Fatalf("following a point with lost blocks: %v", err)
	}

	last := h.add(bytes.Repeat([]byte{3}, 64<<10))
	if err := r.Follow(t.Context(), v); err != nil {
		t.Fatal(err)
	}

	r.shows(last)
}

func unpaced(uint64, int64) error { return nil }
