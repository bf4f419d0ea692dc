package raftdisk

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	walfs "github.com/hashicorp/raft-wal/fs"
)

// TestMarkFollows stores entries and truncates at both ends, reopening the log after each step.
// Truncated entries are never reported missing, even if a power loss left an older mark or the
// directory, from an earlier build, has none.
func TestMarkFollows(t *testing.T) {
	dir, b := t.TempDir(), &brim{VFS: walfs.New(), free: 1000}
	marks := filepath.Join(dir, "log.stored")

	s := open(t, dir, b)
	again := func(first, last uint64) {
		t.Helper()
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		s = open(t, dir, b)
		if from, err := s.FirstIndex(); err != nil || from != first {
			t.Fatalf("the log begins at %d, %v; want %d", from, err, first)
		}
		check(t, s, max(first, 1), last)
	}

	store := func(from, to uint64) {
		t.Helper()
		for i := from; i <= to; i++ {
			if err := s.StoreLog(entry(i)); err != nil {
				t.Fatal(err)
			}
		}
	}

	store(1, 40)
	again(1, 40)
	if err := s.DeleteRange(1, 10); err != nil {
		t.Fatal(err)
	}

	again(11, 40)
	if err := s.DeleteRange(31, 40); err != nil {
		t.Fatal(err)
	}

	lowered, err := os.ReadFile(marks)
	if err != nil {
		t.Fatal(err)
	}

	again(11, 30)
	store(31, 33)
	if err := errors.Join(s.Close(), os.WriteFile(marks, lowered, 0o600)); err != nil {
		t.Fatal(err)
	}

	s = open(t, dir, b)
	again(11, 33)
	if err := s.DeleteRange(11, 33); err != nil { // a snapshot from the leader has replaced all entries
		t.Fatal(err)
	}

	again(0, 0)
	store(500, 510)
	again(500, 510)

	if err := errors.Join(s.Close(), os.Remove(marks)); err != nil {
		t.Fatal(err)
	}

	s = open(t, dir, b)
	again(500, 510)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}
