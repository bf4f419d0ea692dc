package mirror

import (
	"os"
	"slices"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/wal"
)

var (
	_ wal.MirroredFS    = (*FS)(nil)
	_ wal.MirroredFile  = (*file)(nil)
	_ leaf.MirroredFile = (*file)(nil)
)

// ReadMax is the most that one request reads of the partner's copy, in bytes.
const ReadMax = 256 << 10

// InPair implements wal.MirroredFS.
func (f *FS) InPair() bool { return f.enabled.Load() }

// ReadPartner implements wal.MirroredFS.
func (f *FS) ReadPartner(name string, p []byte, off int64) bool {
	rel, mirrored := f.relative(name)
	return mirrored && f.readPartner(rel, p, off)
}

// ReadPartner implements wal.MirroredFile.
func (f *file) ReadPartner(p []byte, off int64) bool {
	rel, exists := f.fs.tree.path(f.node)
	return exists && f.fs.readPartner(rel, p, off)
}

func (f *FS) readPartner(rel string, p []byte, off int64) bool {
	read := f.opt.ReadUnattached
	if l := f.link.Load(); l != nil {
		read = l.read
	}
	for part := range slices.Chunk(p, ReadMax) {
		if read == nil || !read(rel, part, off) {
			return false
		}
		off += int64(len(part))
	}
	return true
}

// read works from Attach on, so a secondary can be read before a resync overwrites it. A range that
// it cannot supply reads as zeroes.
func (l *Link) read(rel string, p []byte, off int64) bool {
	clear(p)
	reply, err := l.call(message{op: opRead, off: off, n: int64(len(p)), payload: []byte(rel)}, l.timeout())
	if err == nil {
		copy(p, reply.payload)
	}
	return err == nil
}

// ReadInSync implements leaf.MirroredFile.
func (f *file) ReadInSync(p []byte, off int64) bool {
	f.inUse.RLock()
	defer f.inUse.RUnlock()
	l := f.fs.paired()
	rel, exists := f.fs.tree.path(f.node)
	if l == nil || !exists || f.closed {
		return false
	}
	applied, _ := l.ask(f.node, message{op: opSize}, nil).await(l.timeout()) // the reply follows the file's queued writes
	return applied != nil && l.read(rel, p, off)
}

// SaveDropped implements wal.MirroredFS.
func (f *FS) SaveDropped(name string, segment []byte, synced bool) error {
	if rel, mirrored := f.relative(name); mirrored && f.opt.SaveDropped != nil {
		return f.opt.SaveDropped(rel, segment, synced)
	}
	return nil
}

// Repair implements wal.MirroredFile.
func (f *file) Repair(p []byte, off int64) error {
	_, err := f.WriteAt(p, off)
	if rel, exists := f.fs.tree.path(f.node); err == nil && exists && f.fs.opt.Repaired != nil {
		f.fs.opt.Repaired(rel)
	}
	return err
}

// PostponeLoss implements wal.MirroredFile.
func (f *file) PostponeLoss(canWait bool) bool {
	if l := f.fs.paired(); l != nil && !l.broken() || !f.fs.enabled.Load() || f.fs.opt.PostponeLoss == nil {
		return false
	}
	rel, exists := f.fs.tree.path(f.node)
	return exists && f.fs.opt.PostponeLoss(rel, canWait)
}

// read returns a range of a file on the secondary, or nil if it cannot be read.
func (s *server) read(name string, off, n int64) []byte {
	s.hashing <- struct{}{}
	defer func() { <-s.hashing }()
	return readRange(s.store, name, off, n)
}

// Read answers the partner's Options.ReadUnattached from the directory dir. It returns nil for a
// range that is not mirrored or cannot be read. local is as in Options.
func Read(dir string, local func(rel string) bool, rel string, off, n int64) []byte {
	if off < 0 || n < 0 || n > ReadMax || !(scope{isLocal: local}).mirrored(rel) {
		return nil
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil
	}
	defer root.Close()
	return readRange(rootStore{root}, rel, off, n)
}

func readRange(store Store, name string, off, n int64) []byte {
	f, err := store.Open(name)
	if err != nil {
		return nil
	}
	defer f.Close()
	p := make([]byte, n)
	if _, err := readPadded(f, p, off); err != nil {
		return nil
	}
	return p
}
