package main

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// A range of the WAL can begin in a complete file and end in the partial one, whose name has a
// carry.
func TestWALRange(t *testing.T) {
	s := &walStream{dir: t.TempDir()}
	err := errors.Join(
		os.WriteFile(filepath.Join(s.dir, "0000000100000000000000FF"), append(make([]byte, walSegmentBytes-3), "abc"...), 0o600),
		os.WriteFile(filepath.Join(s.dir, "000000010000000100000000.partial"), []byte("defg"), 0o600))
	if err != nil {
		t.Fatal(err)
	}

	const boundary = 1 << 32
	var got bytes.Buffer
	if err := s.copyTo(&got, boundary-2, boundary+3); err != nil || got.String() != "bcdef" {
		t.Errorf("the range has %q (%v)", got.String(), err)
	}
	if err := s.copyTo(&got, boundary, boundary+5); err == nil {
		t.Error("a range beyond the received WAL was accepted")
	}
	if err := s.copyTo(&got, 0, 1); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a range before the received WAL: %v", err)
	}
}
