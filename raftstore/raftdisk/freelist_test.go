package raftdisk

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/raft-wal/metadb"
)

// Damage to the list of free pages is found when the store is opened, and not by a panic at the
// next election.
func TestDamagedFreelist(t *testing.T) {
	const flagsAt, countAt, firstAt, freelistFlag = 8, 10, 16, 0x10 // the layout of a page of bbolt
	for name, change := range map[string]func(page []byte){
		"more entries":   func(page []byte) { page[countAt] += 16 },
		"meta page":      func(page []byte) { page[firstAt] = 0 },
		"beyond the end": func(page []byte) { page[firstAt+1] = 1 },
		"repeated":       func(page []byte) { page[firstAt] = page[firstAt+8] },
	} {
		opt := Options{Dir: filepath.Join(t.TempDir(), "log"), SegmentBytes: 64 << 10}
		s, err := Open(opt)
		if err != nil {
			t.Fatal(err)
		}

		err = errors.Join(s.SetUint64([]byte(currentTerm), 7), s.Close())
		path := filepath.Join(opt.Dir, metadb.FileName)
		content, readErr := os.ReadFile(path)
		for page := range slices.Chunk(content, os.Getpagesize()) {
			if page[flagsAt] == freelistFlag {
				change(page)
			}
		}

		if err := errors.Join(err, readErr, os.WriteFile(path, content, 0o600)); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(opt); !errors.Is(err, ErrDamaged) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
