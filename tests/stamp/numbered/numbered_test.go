package numbered

import (
	"bytes"
	"io"
	"slices"
	"testing"
)

type disk []byte

func (d disk) WriteAt(p []byte, off int64) (int, error) { return copy(d[off:], p), nil }

// Disks from two different moments must be rejected, unless together they happen to be one moment.
func TestCheckAcceptsOnlyPrefixes(t *testing.T) {
	l := Layout{Off: BlockBytes, Stride: 2 * BlockBytes, Slots: 5}
	a, b := make(disk, l.Bytes()), make(disk, l.Bytes())
	w := &Writer{Layout: l, Disks: []io.WriterAt{a, b}}
	var as, bs []disk
	for range 25 {
		as, bs = append(as, slices.Clone(a)), append(bs, slices.Clone(b))
		if err := w.Write(); err != nil {
			t.Fatal(err)
		}
	}

	for i := range as {
		for j := range bs {
			onA, onB := (i+1)/2, j/2
			n, err := Check(l, bytes.NewReader(as[i]), bytes.NewReader(bs[j]))
			if prefix := onA == onB || onA == onB+1; (err == nil) != prefix || prefix && n != uint64(onA+onB) {
				t.Errorf("%d writes on the first disk and %d on the second: Check returned %d, %v", onA, onB, n, err)
			}
		}
	}

	a[l.Off+BlockBytes-1] ^= 1
	if _, err := Check(l, bytes.NewReader(a), bytes.NewReader(b)); err == nil {
		t.Error("Check accepted a torn block")
	}
}
