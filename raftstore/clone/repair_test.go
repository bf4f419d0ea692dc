package clone

import (
	"bytes"
	"context"
	"errors"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/intercept/poison"
)

// A damaged block that had the point's content is repaired. A block that a host has changed never
// gets the point's content.
func TestRepairFromThePoint(t *testing.T) {
	w := newWrittenClone(t)
	s := w.open()
	const copied = (size/2/BlockBytes + 1) * BlockBytes

	if err := s.Find("a").Device("v").Fill(t.Context(), nil); err != nil {
		t.Fatal(err)
	}

	mustClose(t, s)
	w.change(".data", func(b, _ []byte) []byte {
		b[5]++
		b[copied+5]++
		return b
	})

	s = w.open()
	if n := w.unreadable(s.Find("a").Device("v")); n != 1 {
		t.Errorf("%d blocks are unreadable, want only the host's", n)
	}

	mustClose(t, s)
	w.change(".data", func(b, _ []byte) []byte {
		if !bytes.Equal(b[copied:][:BlockBytes], w.want[copied:][:BlockBytes]) {
			t.Error("the block is not repaired in the file")
		}
		return b
	})
}

// Poison in the point fails reads of the clone, and still does after a host has written next to it.
func TestPoisonStaysUnreadable(t *testing.T) {
	w := newWrittenClone(t)
	s := w.open()
	defer mustClose(t, s)
	d := s.Find("a").Device("v")
	const off = (size/2/BlockBytes + 1) * BlockBytes
	poison.Fill(d.Spec().ID, w.base.b[off:][:BlockBytes])
	copy(w.want[off:], make([]byte, 512))
	if err := d.WriteAt(w.want[off:][:512], off, true); err != nil || w.unreadable(d) != 1 {
		t.Errorf("the poisoned block is readable: %v", err)
	}
}

// The disk loses the write of a checksum, so the old one matches the point. The host's data must
// not be replaced with the point's.
func TestLostChecksumDoesNotUndoAWrite(t *testing.T) {
	for _, crash := range []bool{false, true} {
		w := newWrittenClone(t)
		s := w.open()
		d := s.Find("a").Device("v")
		const off = (size/2/BlockBytes + 1) * BlockBytes
		w.want[off]++

		if err := errors.Join(d.Fill(t.Context(), nil), d.WriteAt(w.want[off:][:BlockBytes], off, true)); err != nil {
			t.Fatal(err)
		}

		crashed := w.files()
		mustClose(t, s)

		for name, b := range crashed {
			if crash {
				w.change(filepath.Ext(name), func(_, _ []byte) []byte { return b })
			}
		}

		s = w.open()
		d = s.Find("a").Device("v")
		if err := d.over.check.sums.put(off/BlockBytes, w.base.b[off:][:BlockBytes]); err != nil || w.unreadable(d) != 1 {
			t.Errorf("crash %v: want one unreadable block: %v", crash, err)
		}

		mustClose(t, s)
	}
}

func TestScrubPositionSurvivesARestart(t *testing.T) {
	w := newWrittenClone(t)
	s := w.open()
	ctx, stop := context.WithCancel(t.Context())
	stop()
	err := s.Scrub(ctx, 0) // takes one step
	mustClose(t, s)
	s = w.open()
	defer mustClose(t, s)

	sums := s.Find("a").Device("v").over.check.sums
	if sums.position() == 0 {
		t.Errorf("an interrupted scrub starts over: %v", err)
	}
	if err := s.Scrub(t.Context(), 0); err != nil || sums.position() != 0 {
		t.Errorf("after a whole scrub, the position is %d: %v", sums.position(), err)
	}
}
