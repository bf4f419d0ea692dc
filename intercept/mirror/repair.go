package mirror

import (
	"slices"

	"github.com/weirstor/weir/intercept/wal"
)

var _ wal.MirroredFile = (*file)(nil)

// ReadPartner implements wal.MirroredFile. It works from Attach on, so a secondary can be read before a resync overwrites it.
func (f *file) ReadPartner(p []byte, off int64) bool {
	if f.fs.opt.AwaitLink != nil && f.fs.enabled.Load() {
		f.fs.opt.AwaitLink()
	}
	l := f.fs.link.Load()
	rel, exists := f.fs.tree.path(f.node)
	if l == nil || !exists || l.version.Load() < versionWithRead {
		return false
	}
	for part := range slices.Chunk(p, payloadMax) {
		reply, err := l.call(message{op: opRead, off: off, n: int64(len(part)), payload: []byte(rel)}, l.timeout())
		if err != nil || len(reply.payload) != len(part) {
			return false
		}
		off += int64(copy(part, reply.payload))
	}
	return true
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
	f, err := s.store.Open(name)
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
