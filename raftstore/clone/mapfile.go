package clone

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
)

// The map is compacted when it exceeds longBytes plus longFactor times its size after the last
// compaction.
const (
	longBytes    = 4 << 20
	longFactor   = 4
	mapBytesMax  = 1 << 32
	newMapSuffix = ".new"
)

// mapFile is the open map of an overlay. Safe for concurrent use.
type mapFile struct {
	fs   vfs.FS
	name string
	head header

	longBytes int64 // see long

	syncMu  sync.Mutex
	syncErr error // the first failed sync; the kernel reports a failure to only one caller

	mu        sync.Mutex
	f         vfs.File
	at        int64 // where the next record goes
	committed int64 // a durable commit covers all records before this offset
	short     int64 // length of the file after the last rewrite
}

// mapState is the content of a compacted map.
type mapState struct {
	present *blockSet
	dirty   *blockSet // regions
	written *blockSet // blocks that a host may have changed; nil if they are not recorded
}

// createMap durably writes a map with the given state, replacing the file name if it exists.
// The map has the generation after that of head.
func createMap(fsys vfs.FS, name string, head header, state mapState) (*mapFile, error) {
	m := &mapFile{fs: fsys, name: name, head: head, longBytes: longBytes}
	if err := m.rewrite(state); err != nil {
		return nil, err
	}
	return m, nil
}

// readMap reads a map from the disk, bypassing the page cache, and returns its header and replayed
// records.
func readMap(fsys vfs.FS, name string) (*header, *replayed, error) {
	f, err := fsys.Open(name)
	if err != nil {
		return nil, nil, fmt.Errorf("map of a clone: %w", err)
	}

	var b []byte
	if err = durable.RereadFile(f); err == nil {
		b, err = readAll(f)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return nil, nil, fmt.Errorf("map of a clone %s: %w", name, err)
	}

	h, err := decodeHeader(b)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", name, err)
	}

	r, err := replay(b, h)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", name, err)
	}
	return h, r, nil
}

func readAll(f vfs.File) ([]byte, error) {
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	if size > mapBytesMax {
		return nil, fmt.Errorf("%w: map of %d bytes, at most %d are read", ErrDamaged, size, int64(mapBytesMax))
	}

	b := make([]byte, size)
	if n, err := f.ReadAt(b, 0); err != nil && !(errors.Is(err, io.EOF) && n == len(b)) {
		return nil, err
	}
	return b, nil
}

// end returns where the records end.
func (m *mapFile) end() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.at
}

// append writes a record. On return it survives a process crash, but not necessarily power loss.
func (m *mapFile) append(r record) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.appendLocked(r)
}

func (m *mapFile) appendLocked(r record) error {
	b := appendRecord(nil, m.head.seed(), m.at, r)
	if _, err := m.f.WriteAt(b, m.at); err != nil {
		return err
	}
	m.at += int64(len(b))
	return nil
}

// commit durably records that the changes in all records before cut are complete. Calls must not
// overlap.
func (m *mapFile) commit(cut int64) error {
	m.mu.Lock()
	if cut == m.committed {
		m.mu.Unlock()
		return nil
	}

	at, f := m.at, m.f
	err := m.appendLocked(record{kind: recordCommit, first: uint64(cut)})
	end := m.at
	m.mu.Unlock()

	if err != nil {
		return err
	}
	if err := m.sync(f); err != nil {
		return err
	}

	m.mu.Lock()
	defer m.mu.Unlock()

	alone := at == cut && m.at == end // no other record since cut
	if err := m.appendLocked(record{kind: recordDurable, first: uint64(end)}); err != nil {
		return err
	}
	if m.committed = cut; alone {
		m.committed = m.at
	}
	return nil
}

// markDirty durably records that the checksums of some regions may become out of date. It must not
// overlap with rewrite.
func (m *mapFile) markDirty(first, count uint64) error {
	m.mu.Lock()
	f, err := m.f, m.appendLocked(dirtyRecord(first, count))
	m.mu.Unlock()
	if err != nil {
		return err
	}
	return m.sync(f)
}

func (m *mapFile) sync(f vfs.File) error {
	m.syncMu.Lock()
	defer m.syncMu.Unlock()
	if m.syncErr == nil {
		m.syncErr = f.Datasync()
	}
	return m.syncErr
}

func (m *mapFile) generation() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.head.generation
}

// long reports whether the file has grown enough to be worth rewriting.
func (m *mapFile) long() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.at > m.longBytes+longFactor*m.short
}

// rewrite durably replaces the file with a checkpoint of state. It blocks appends meanwhile.
func (m *mapFile) rewrite(state mapState) error {
	m.mu.Lock()
	defer m.mu.Unlock()

	head := m.head
	head.incarnation, head.generation = ident.NewUUID(), head.generation+1
	b := encodeMap(head, state)
	f, err := replace(m.fs, m.name, b)
	if err != nil {
		return fmt.Errorf("new map of a clone: %w", err)
	}
	if m.f != nil {
		err = m.f.Close()
	}

	m.f, m.head = f, head
	m.at, m.committed, m.short = int64(len(b)), int64(len(b)), int64(len(b))
	return err
}

// encodeMap returns a map that consists of a checkpoint of state.
func encodeMap(head header, state mapState) []byte {
	b := head.encode()
	state.dirty.each(func(first, count uint64) { b = appendRecord(b, head.seed(), int64(len(b)), dirtyRecord(first, count)) })
	if state.written != nil {
		b = appendWritten(b, head.seed(), state.written)
	}
	return appendCheckpoint(b, head.seed(), state.present)
}

// replace durably replaces the content of the file name with b, and returns the open file.
func replace(fsys vfs.FS, name string, b []byte) (vfs.File, error) {
	return durable.Put(fsys, name, name+newMapSuffix, func(f vfs.File) error {
		_, err := f.WriteAt(b, 0)
		return err
	})
}

func removeFile(fsys vfs.FS, name string) error {
	if err := fsys.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (m *mapFile) close() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.f.Close()
}
