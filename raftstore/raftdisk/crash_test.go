package raftdisk

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/types"
	"github.com/weirstor/weir/intercept/durable"
	disk "github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/tests/testenv"
)

// memFiles stores segments on a simulated disk, whose page cache keeps data that a failed sync did
// not write.
type memFiles struct{ *vfstest.Mem }

// ListDir implements types.VFS.
func (m memFiles) ListDir(dir string) ([]string, error) { return m.List(dir) }

// Create implements types.VFS.
func (m memFiles) Create(dir, name string, size uint64) (types.WritableFile, error) {
	f, err := m.Mem.Create(filepath.Join(dir, name))
	if err == nil {
		err = f.Allocate(0, int64(size))
	}
	return &memSegment{File: f, m: m, dir: dir}, err
}

// Delete implements types.VFS.
func (m memFiles) Delete(dir, name string) error {
	return errors.Join(m.Remove(filepath.Join(dir, name)), m.SyncDir(dir))
}

// OpenReader implements types.VFS.
func (m memFiles) OpenReader(dir, name string) (types.ReadableFile, error) {
	return m.Open(filepath.Join(dir, name))
}

// OpenWriter implements types.VFS.
func (m memFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	f, err := m.Open(filepath.Join(dir, name))
	if err != nil {
		return nil, err
	}
	return &memSegment{File: f, m: m}, nil
}

// memSegment syncs its directory with its first content, as raft-wal's own files do.
type memSegment struct {
	disk.File
	m   memFiles
	dir string // "" once that is done
}

func (s *memSegment) Sync() error {
	err := s.Datasync()
	if err == nil && s.dir != "" {
		if err = s.m.SyncDir(s.dir); err == nil {
			s.dir = ""
		}
	}
	return err
}

// memTable is the table of segments and the stable store, as one file.
type memTable struct {
	m    *vfstest.Mem
	mu   sync.Mutex
	path string
	kept struct {
		State  types.PersistentState
		Stable map[string][]byte
	}
}

// Load implements types.MetaStore.
func (t *memTable) Load(dir string) (types.PersistentState, error) {
	t.path = filepath.Join(dir, metadb.FileName)
	t.kept.Stable = map[string][]byte{}
	f, err := t.m.Open(t.path)
	if errors.Is(err, fs.ErrNotExist) {
		return t.kept.State, nil
	}
	if err != nil {
		return t.kept.State, err
	}

	size, err := f.Size()
	if err == nil {
		err = json.NewDecoder(io.NewSectionReader(f, 0, size)).Decode(&t.kept)
	}
	return t.kept.State, err
}

func (t *memTable) storeLocked() error {
	b, err := json.Marshal(t.kept)
	if err != nil {
		return err
	}
	_, err = durable.Put(disk.FS(t.m), t.path, t.path+".new", func(f disk.File) error {
		_, err := f.WriteAt(b, 0)
		return err
	})
	return err
}

// CommitState implements types.MetaStore.
func (t *memTable) CommitState(s types.PersistentState) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.kept.State = s
	return t.storeLocked()
}

// GetStable implements types.MetaStore.
func (t *memTable) GetStable(key []byte) ([]byte, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.kept.Stable[string(key)], nil
}

// SetStable implements types.MetaStore.
func (t *memTable) SetStable(key, value []byte) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.kept.Stable[string(key)] = value
	return t.storeLocked()
}

// Close implements io.Closer.
func (t *memTable) Close() error { return nil }

// course performs Raft's operations on a log, and tracks which were acknowledged.
type course struct {
	t     *testing.T
	rng   *rand.Rand
	first uint64 // first entry that must exist, once earlier ones are truncated
	gone  uint64 // entries before this one may have been truncated
	last  uint64
	most  uint64 // highest index at which the log may end
	term  uint64
}

func (c *course) open(m *vfstest.Mem) (*Store, error) {
	return Open(Options{
		Dir:          "/raft/log",
		SegmentBytes: segmentBytes,
		fs:           vfs.NewMem(),
		files:        memFiles{m},
		disk:         m,
		meta:         &memTable{m: m},
	})
}

// run stores entries and truncates the log at both ends. It returns the first error.
func (c *course) run(m *vfstest.Mem, steps int) error {
	s, err := c.open(m)
	if err != nil {
		return err
	}
	defer func() { _ = s.Close() }() // it fails without power

	c.holds(s, "opened")
	for range steps {
		if err := c.step(s); err != nil {
			return err
		}
	}

	return nil
}

func (c *course) step(s *Store) error {
	switch x := c.rng.IntN(20); {
	case x == 0 && c.last > c.first+8: // a snapshot was taken
		c.gone = c.first + 6
		if err := s.DeleteRange(c.first, c.first+5); err != nil {
			return err
		}
		c.first += 6
	case x == 1 && c.last > c.first+8: // a new leader has different entries
		c.last -= 3
		if err := s.DeleteRange(c.last+1, c.last+3); err != nil {
			return err
		}
		c.most = c.last
	case x == 2:
		if err := s.SetUint64([]byte("LastVoteTerm"), c.term+1); err != nil {
			return err
		}
		c.term++
	default:
		c.most = c.last + 1
		if err := s.StoreLog(entry(c.last + 1)); err != nil {
			return err
		}
		c.last++
	}

	return nil
}

// holds checks that all stored entries exist, and continues from the log's actual state.
func (c *course) holds(s *Store, what string) {
	c.t.Helper()
	last, err := s.LastIndex()
	if err != nil || last < c.last || last > c.most {
		c.t.Fatalf("%s: the log ends with %d, %v; want %d to %d", what, last, err, c.last, c.most)
	}

	first, err := s.FirstIndex()
	if err != nil || first > max(c.first, c.gone) {
		c.t.Fatalf("%s: the log begins with %d, %v; want %d", what, first, err, c.first)
	}
	if c.first = max(first, 1); last > 0 {
		check(c.t, s, c.first, last)
	}

	c.last, c.most = last, last
	if term, err := s.GetUint64([]byte("LastVoteTerm")); err != nil || term < c.term || term > c.term+1 {
		c.t.Fatalf("%s: a vote in term %d, %v; want %d", what, term, err, c.term)
	} else {
		c.term = term
	}
}

// stride returns the distance between the operations that a test fails, which is 1 when WEIR_SOAK
// is set.
func stride() int {
	if os.Getenv("WEIR_SOAK") != "" {
		return 1
	}
	return 7
}

// One operation fails and the process ends. Power is then lost, either at once or after another
// process has continued. Stored entries and votes must survive.
func TestErrorAtEveryOperation(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)

	for k := 1 + testenv.Rand(t).IntN(stride()); ; k += stride() {
		c := &course{t: t, rng: rand.New(rand.NewPCG(seed, 1)), first: 1}
		m, fired := vfstest.NewMem(seed), atomic.Bool{}
		m.SetHook(func(op vfstest.Op) error {
			if op.Number != k {
				return nil
			}
			fired.Store(true)
			return fmt.Errorf("%s of %s: %w", op.Name, op.Path, syscall.EIO)
		})

		err := c.run(m, 120)
		if !fired.Load() {
			if err != nil {
				t.Fatal(err)
			}
			break
		}

		what := fmt.Sprintf("seed %d, error at operation %d (%v)", seed, k, err)
		if testenv.Rand(t).IntN(4) > 0 {
			m = m.AfterKill()
			at, lost := 1+testenv.Rand(t).IntN(60), atomic.Bool{}
			m.SetHook(func(op vfstest.Op) error {
				if op.Number < at {
					return nil
				}
				lost.Store(true)
				return vfstest.ErrPowerLost
			})

			if err := c.run(m, 30); err != nil && !lost.Load() {
				t.Fatalf("%s, started again: %v", what, err)
			}

			what += fmt.Sprintf(", started again, power lost at operation %d", at)
		}

		s, err := c.open(m.AfterPowerLoss())
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}

		c.holds(s, what)
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
