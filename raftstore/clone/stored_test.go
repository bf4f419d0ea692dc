package clone

import (
	"bytes"
	"errors"
	"os"
	"testing"
)

// The stored map has ten blocks, of which a host has changed the blocks 3 and 4.
func TestStoredListOfChangedBlocks(t *testing.T) {
	stored, err := os.ReadFile("testdata/written-0.4.0.map")
	h, headErr := decodeHeader(stored)
	if err = errors.Join(err, headErr); err != nil {
		t.Fatal(err)
	}

	r, err := replay(stored, h)
	if err != nil {
		t.Fatal(err)
	}

	state := r.state()
	if in, n := state.written.run(3, 10); !in || n != 2 || state.written.count() != 2 || state.present.count() != 10 {
		t.Errorf("%d of %d blocks are changed", state.written.count(), state.present.count())
	}
	if again := encodeMap(*h, state); !bytes.Equal(again, stored) {
		t.Errorf("it is written as %x", again)
	}
	if got := encodePosition(7); string(got) != "\x07\x00\x00\x00\x00\x00\x00\x00\x8e\xb7\x71\x76" {
		t.Errorf("the position of a scrub is written as %x", got)
	}
}
