package intercept

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/weirstor/weir/target"
)

// write is the effect of one log record on one volume.
type write struct {
	volume string
	off, n int64
	data   []byte // nil: zeroes
}

// contents maps a group's volume names to their data.
type contents map[string][]byte

func (c contents) clone() contents {
	n := make(contents, len(c))
	for name, b := range c {
		n[name] = bytes.Clone(b)
	}
	return n
}

func (c contents) apply(w write) {
	b := c[w.volume]
	if int64(len(b)) < w.off+w.n {
		return // the volume does not exist yet, or is not yet that large
	}
	clear(b[w.off : w.off+w.n])
	copy(b[w.off:w.off+w.n], w.data)
}

// history lists the writes submitted to a group in order, and how many of them are guaranteed to
// survive.
type history struct {
	initial contents // for volumes that do not start out zeroed
	writes  []write
	acked   int // writes that survive the death of the process
	flushed int // writes that survive a power loss
}

// submit records w and calls do to submit it. The write counts as acknowledged if do succeeds, and
// then also as flushed if it is durable.
func (h *history) submit(w write, durable bool, do func() error) error {
	h.writes = append(h.writes, w)
	if err := do(); err != nil {
		return err
	}
	h.acked = len(h.writes)
	if durable {
		h.flushed = h.acked
	}
	return nil
}

// flush calls do to flush. If it succeeds, all previously acknowledged writes count as durable.
func (h *history) flush(do func() error) error {
	acked := h.acked
	err := do()
	if err == nil {
		h.flushed = max(h.flushed, acked)
	}
	return err
}

// begin returns a volume's content before any write.
func (h *history) begin(volume string, size int64) []byte {
	b := make([]byte, size)
	copy(b, h.initial[volume])
	return b
}

// prefix returns the length of the longest prefix of h that matches the volumes of g. It fails the
// test if no prefix of at least least writes matches.
func (h *history) prefix(t *testing.T, g *Group, least int, what string) int {
	t.Helper()
	got := make(contents)
	want := make(contents)
	for _, v := range g.Volumes() {
		got[v.Name()] = contentOf(t, v)
		want[v.Name()] = h.begin(v.Name(), v.Size())
	}

	found := -1
	for i := 0; ; i++ {
		if i >= least && got.equal(want) {
			found = i
		}
		if i == len(h.writes) {
			break
		}
		want.apply(h.writes[i])
	}

	if found < 0 {
		h.explain(t, got, least, what)
	}
	return found
}

func (c contents) equal(o contents) bool {
	for name := range c {
		if !bytes.Equal(c[name], o[name]) {
			return false
		}
	}
	return true
}

// explain fails the test, showing the closest prefix and the differences from it.
func (h *history) explain(t *testing.T, got contents, least int, what string) {
	t.Helper()
	want := make(contents)
	for name, b := range got {
		want[name] = h.begin(name, int64(len(b)))
	}

	best, bestDiff, where := -1, 1<<62, ""
	for i := 0; i <= len(h.writes); i++ {
		if i > 0 {
			want.apply(h.writes[i-1])
		}

		diff, first := 0, ""
		for name := range got {
			for j := range got[name] {
				if got[name][j] != want[name][j] {
					if diff == 0 {
						first = fmt.Sprintf("%s at %d: %d, want %d", name, j, got[name][j], want[name][j])
					}
					diff++
				}
			}
		}

		if diff < bestDiff {
			best, bestDiff, where = i, diff, first
		}
	}

	t.Fatalf("%s: not a prefix of at least %d of %d writes (%d acknowledged, %d flushed); nearest is %d, with %d bytes of difference: %s",
		what, least, len(h.writes), h.acked, h.flushed, best, bestDiff, where)
}

// put writes to a volume and records it.
func (h *history) put(v *Volume, off int64, data []byte, fua bool) error {
	return h.submit(write{v.Name(), off, int64(len(data)), data}, fua || !v.Cached(), func() error {
		return v.WriteAt(data, off, fua)
	})
}

// batch writes several pieces together and records them.
func (h *history) batch(v *Volume, offs []int64, data [][]byte) error {
	ops := make([]target.WriteOp, len(offs))
	for i := range offs {
		ops[i] = target.WriteOp{Data: data[i], Off: offs[i]}
		h.writes = append(h.writes, write{v.Name(), offs[i], int64(len(data[i])), data[i]})
	}

	v.WriteBatch(ops)
	for i := range ops {
		if ops[i].Err != nil {
			return ops[i].Err
		}
	}

	h.acked = len(h.writes)
	if !v.Cached() {
		h.flushed = h.acked
	}
	return nil
}

func (h *history) zero(v *Volume, off, n int64, trim bool) error {
	return h.submit(write{v.Name(), off, n, nil}, !v.Cached(), func() error {
		if trim {
			return v.Trim(off, n, false)
		}
		return v.WriteZeroes(off, n, 0)
	})
}
