package disk

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/leaf"
)

// filled returns content with the given number of non-zero blocks.
func (h *history) filled(blocks int) []byte { return h.random(blocks * leaf.BlockSize) }

// changedAt returns a copy of content with new data in the given blocks.
func (h *history) changedAt(content []byte, blocks ...int) []byte {
	c := bytes.Clone(content)
	for _, b := range blocks {
		copy(c[b*leaf.BlockSize:], h.random(leaf.BlockSize))
	}
	return c
}

// Changed blocks are written together with short gaps between them, and the gaps are checked like
// all written blocks.
func TestBridges(t *testing.T) {
	h := newHistory(21)
	p := newPlatter()
	p.created = true
	r := newRig(t, h, p, vfs.NewMem(), Refuse)
	content := h.filled(1024)
	clear(content[501*leaf.BlockSize : 502*leaf.BlockSize])
	h.add(content)
	r.follow()

	writes := 0
	p.step = func() { writes++ }
	h.add(h.changedAt(content, 10, 12, 17, 23, 255, 257, 500, 502, 700))
	r.follow()
	r.shows(h.points[1])

	// Six runs: 10 to 17, 23, 255 to 257, 500, 502 (a hole separates these two) and 700. The
	// metadata blocks 12, 500 and 700 are written only once. Then Grow and Sync.
	if want := 6 + 2; writes != want {
		t.Errorf("%d operations, want %d", writes, want)
	}

	p.step = func() {}

	copy(p.content[11*leaf.BlockSize:], "behind our back")
	h.add(h.changedAt(h.points[1].content, 10, 12))
	r.refuses(ErrConflict)

	if c := r.Status().Conflicts; len(c) != 1 || c[0].Off != 11*leaf.BlockSize {
		t.Errorf("conflicts %v", c)
	}
}

// A gap block that has changed on the disk since it was checked is fetched from the store.
func TestBridgeThatMoves(t *testing.T) {
	h := newHistory(22)
	p := newPlatter()
	p.created = true
	r := newRig(t, h, p, vfs.NewMem(), Refuse)
	content := h.filled(600)
	h.add(content)
	r.follow()
	h.add(h.changedAt(content, 10, 12, 300, 303))

	p.step = func() { // the first operation is after the check
		p.step = func() {}
		copy(p.content[11*leaf.BlockSize:], "meanwhile")
		copy(p.content[302*leaf.BlockSize:], "meanwhile")
	}

	r.follow()
	r.shows(h.points[1])
}

// The check before an apply lags behind the search for differences, so that the disk can read
// ahead. It still reaches every block.
func TestConflictAmongManyScatteredBlocks(t *testing.T) {
	var scattered []int
	for b := 0; b < 1000; b += 10 {
		scattered = append(scattered, b)
	}

	for _, foreign := range []int{0, 500, 990} {
		h := newHistory(23)
		p := newPlatter()
		p.created = true
		r := newRig(t, h, p, vfs.NewMem(), Refuse)
		content := h.filled(1024)
		h.add(content)
		r.follow()
		copy(p.content[foreign*leaf.BlockSize:], "behind our back")
		h.add(h.changedAt(content, scattered...))
		r.refuses(ErrConflict)

		if c := r.Status().Conflicts; len(c) != 1 || c[0].Off != int64(foreign)*leaf.BlockSize {
			t.Errorf("conflicts %v, want block %d", c, foreign)
		}
	}
}
