package raftdisk

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
)

// TestFlippedBits flips bits in a log. Each entry reads back correctly or is rejected. None is
// silently dropped as a torn write.
func TestFlippedBits(t *testing.T) {
	const entries = 6
	data := func(i uint64) []byte { return bytes.Repeat([]byte{byte(i)}, 40) }
	whole := t.TempDir()
	s, err := Open(Options{Dir: filepath.Join(whole, "log"), SegmentBytes: 64 << 10})
	if err != nil {
		t.Fatal(err)
	}

	for i := uint64(1); i <= entries; i++ {
		if err := s.StoreLog(&raft.Log{Index: i, Term: 3, Type: raft.LogCommand, Data: data(i)}); err != nil {
			t.Fatal(err)
		}
	}

	if err := s.Close(); err != nil {
		t.Fatal(err)
	}

	refused, changed := 0, 0
	for at, end := 0, 1; at < end; at += 7 {
		dir := t.TempDir() // raft-wal keeps the lock of a directory that it fails to open
		if err := os.CopyFS(dir, os.DirFS(whole)); err != nil {
			t.Fatal(err)
		}

		end = flip(t, dir, at)
		changed++
		s, err := Open(Options{Dir: filepath.Join(dir, "log"), SegmentBytes: 64 << 10})
		if err != nil {
			refused++
			continue
		}

		if last, err := s.LastIndex(); err != nil || last != entries {
			t.Errorf("with byte %d changed the log ends at %d, %v; want %d", at, last, err, entries)
		}

		for i := uint64(1); i <= entries; i++ {
			var l raft.Log
			switch err := s.GetLog(i, &l); {
			case errors.Is(err, ErrDamaged):
				refused++
			case err == nil && (l.Index != i || l.Term != 3 || l.Type != raft.LogCommand || !bytes.Equal(l.Data, data(i)) || l.Extensions != nil):
				t.Errorf("with byte %d changed entry %d is %+v", at, i, l)
			}
		}

		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}

	if refused < changed/3 {
		t.Errorf("only %d of %d changes were noticed", refused, changed)
	}
}

// flip flips a bit at offset at of the log in dir, and returns the log's length.
func flip(t *testing.T, dir string, at int) (end int) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "log", "*.wal"))
	if err != nil || len(files) != 1 {
		t.Fatalf("%v, %v", files, err)
	}

	b, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}

	end = len(bytes.TrimRight(b, "\x00"))
	b[at] ^= 0x10
	if err := os.WriteFile(files[0], b, 0o600); err != nil {
		t.Fatal(err)
	}
	return end
}
