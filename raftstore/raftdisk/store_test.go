package raftdisk

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/types"
	"github.com/weirstor/weir/raftstore/diskspace"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// brim is a disk with space for a given number of files.
type brim struct {
	types.VFS
	mu   sync.Mutex
	free int
}

func (b *brim) take() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.free == 0 {
		return fmt.Errorf("the test's disk: %w", syscall.ENOSPC)
	}
	b.free--
	return nil
}

func (b *brim) give(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.free += n
}

// Create makes the file before it finds that there is no space for its content.
func (b *brim) Create(dir, name string, size uint64) (types.WritableFile, error) {
	if err := b.take(); err != nil {
		f, made := b.VFS.Create(dir, name, 0)
		if made != nil {
			return nil, made
		}
		return nil, errors.Join(err, f.Close())
	}
	return b.VFS.Create(dir, name, size)
}

func (b *brim) Delete(dir, name string) error {
	err := b.VFS.Delete(dir, name)
	if err == nil {
		b.give(1)
	}
	return err
}

// spareFS returns the file system for the spare, which counts as one file on the same disk.
func (b *brim) spareFS() vfs.FS {
	return errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
		switch {
		case !strings.HasSuffix(op.Path, ".spare"):
		case op.Kind == errorfs.OpCreate:
			return b.take()
		case op.Kind == errorfs.OpRemove:
			b.give(1)
		}
		return nil
	}))
}

const segmentBytes = 64 << 10

func open(t *testing.T, dir string, b *brim) *Store {
	t.Helper()
	s, err := Open(Options{
		Dir:          filepath.Join(dir, "log"),
		SegmentBytes: segmentBytes,
		Spare:        true,
		fs:           b.spareFS(),
		files:        b,
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func entry(i uint64) *raft.Log {
	return &raft.Log{Index: i, Term: 1, Data: bytes.Repeat([]byte{byte(i)}, int(500+i*37%3000))}
}

func check(t *testing.T, s *Store, from, to uint64) {
	t.Helper()
	last, err := s.LastIndex()
	if err != nil || last != to {
		t.Fatalf("the log ends at %d, %v; want %d", last, err, to)
	}
	for i := from; i <= to; i++ {
		var l raft.Log
		if err := s.GetLog(i, &l); err != nil || !bytes.Equal(l.Data, entry(i).Data) {
			t.Fatalf("entry %d: %d bytes, %v", i, len(l.Data), err)
		}
	}
}

// TestFullDisk gives the disk space for k segments. Entries are refused before the log needs a
// segment that it cannot create, and the same log resumes when there is space.
func TestFullDisk(t *testing.T) {
	for k := range 6 {
		b := &brim{VFS: walfs.New(), free: k + 2}
		dir := t.TempDir()
		s := open(t, dir, b)
		var i uint64
		var err error
		for i = 1; err == nil && i < 10_000; i++ {
			err = s.StoreLog(entry(i))
		}

		accepted := i - 2
		if !errors.Is(err, diskspace.ErrFull) {
			t.Fatalf("%d segments: after %d entries: %v", k, accepted, err)
		}

		t.Logf("space for %d segments beside the first: %d entries accepted", k, accepted)
		check(t, s, 1, accepted)
		if err := s.SetUint64([]byte("CurrentTerm"), 7); err != nil {
			t.Fatal(err)
		}
		if err := s.DeleteRange(accepted, accepted); !errors.Is(err, diskspace.ErrFull) {
			t.Fatalf("an entry taken off the end on a full disk: %v", err)
		}

		if k%2 == 1 {
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			s = open(t, dir, b)
			check(t, s, 1, accepted)
		}

		b.give(100)
		for i = accepted + 1; i < accepted+200; i++ {
			if err := s.StoreLog(entry(i)); err != nil {
				t.Fatalf("with space again: %v", err)
			}
		}

		check(t, s, 1, accepted+199)
		if err := errors.Join(s.DeleteRange(accepted, accepted+199), s.StoreLog(entry(accepted))); err != nil {
			t.Fatal(err)
		}

		check(t, s, 1, accepted)
		if term, err := s.GetUint64([]byte("CurrentTerm")); err != nil || term != 7 {
			t.Fatalf("term %d, %v", term, err)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// Storing a term on a full disk waits for space, and the wait ends when Raft shuts down.
func TestTermWaits(t *testing.T) {
	b := &brim{VFS: walfs.New(), free: 100}
	s := open(t, t.TempDir(), b)
	defer func() { _ = s.Close() }()

	full := true
	var mu sync.Mutex
	tries := make(chan struct{}, 100)
	s.opt.Fault = func() error {
		mu.Lock()
		defer mu.Unlock()
		select {
		case tries <- struct{}{}:
		default:
		}
		if full {
			return syscall.ENOSPC
		}
		return nil
	}

	if err := s.SetUint64([]byte("CurrentTerm"), 1); !diskspace.IsFull(err) {
		t.Fatalf("before Raft runs: %v", err)
	}

	s.EnableWaits()
	if err := s.SetUint64([]byte("LastVoteTerm"), 1); !diskspace.IsFull(err) {
		t.Fatalf("a vote: %v", err)
	}

	set := func(v uint64) (returned chan error) {
		returned = make(chan error, 1)
		go func() {
			defer close(returned)
			returned <- s.SetUint64([]byte("CurrentTerm"), v)
		}()
		return returned
	}

	got := set(5)
	for range 6 {
		<-tries
	}

	mu.Lock()
	full = false
	mu.Unlock()

	if err := <-got; err != nil {
		t.Fatal(err)
	}

	mu.Lock()
	full = true
	mu.Unlock()

	got = set(6)
	s.AbortWaits()

	select {
	case err, ok := <-got:
		if ok {
			t.Fatalf("a term that was not written was set: %v", err)
		}
	case <-time.After(time.Minute):
		t.Fatal("the goroutine is still running")
	}

	if term, err := s.GetUint64([]byte("CurrentTerm")); err != nil || term != 5 {
		t.Fatalf("term %d, %v", term, err)
	}
}
