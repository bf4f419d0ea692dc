package vfstest

import (
	"bytes"
	"io"

	"github.com/weirstor/weir/intercept/vfs"
)

// zeroes is never written to.
var zeroes [SectorBytes]byte

// memFile is an open file of a Mem.
type memFile struct {
	fs     *Mem
	node   *memNode
	name   string
	direct bool
}

var (
	_ vfs.FS   = (*Mem)(nil)
	_ vfs.File = (*memFile)(nil)
)

func (f *memFile) ReadAt(p []byte, off int64) (int, error) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()

	if f.fs.off {
		return 0, ErrPowerLost
	}

	content := f.node.cache
	if f.direct {
		content = f.node.direct()
	}
	if off >= int64(len(content)) {
		return 0, io.EOF
	}

	n := copy(p, content[off:])
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// direct returns the content that a direct read sees: the disk plus the dirty sectors, which such a
// read first pushes to the disk's volatile cache.
func (n *memNode) direct() []byte {
	b := resize(n.disk, int64(len(n.cache)))
	if len(n.dirty) > 0 {
		b = bytes.Clone(b)
	}
	for s := range n.dirty {
		copySector(&b, n.cache, s)
	}
	return b
}

func (f *memFile) ReadvAt(bufs [][]byte, off int64) error {
	for _, b := range bufs {
		n, err := f.ReadAt(b, off)
		if n < len(b) {
			if err == io.EOF {
				err = io.ErrUnexpectedEOF
			}
			return err
		}
		off += int64(n)
	}
	return nil
}

func (f *memFile) WriteAt(p []byte, off int64) (int, error) {
	err := f.WritevAt([][]byte{p}, off)
	if err != nil {
		return 0, err
	}
	return len(p), nil
}

// WritevAt stores all of bufs or, when it fails, some of their sectors.
func (f *memFile) WritevAt(bufs [][]byte, off int64) error {
	var all []byte
	for _, b := range bufs {
		all = append(all, b...)
	}

	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()

	wasOff := f.fs.off
	err := f.fs.begin("write", f.name, off, int64(len(all)))
	if wasOff {
		return err
	}

	if err != nil {
		end := (off + f.fs.rng.Int64N(int64(len(all))+1)) / SectorBytes * SectorBytes
		all = all[:max(0, end-off)]
	}

	f.node.write(all, off, func() bool { return f.fs.rng.IntN(8) == 0 })
	return err
}

// write copies p into the cache. For each dirty sector that is overwritten, early decides whether
// the previous content has already reached the disk.
func (n *memNode) write(p []byte, off int64, early func() bool) {
	end := off + int64(len(p))
	if end > int64(len(n.cache)) {
		n.cache = resize(n.cache, end)
	}
	for s := off / SectorBytes; s*SectorBytes < end; s++ {
		if n.dirty[s] && early() {
			n.writeBack(s)
		}
	}
	copy(n.cache[off:], p)
	n.touch(off, end)
}

// touch makes the sectors of [off, end) dirty.
func (n *memNode) touch(off, end int64) {
	if n.dirty == nil {
		n.dirty = make(map[int64]bool)
	}
	for s := off / SectorBytes; off < end && s*SectorBytes < end; s++ {
		n.dirty[s] = true
	}
}

// writeBack writes sector s to the disk.
func (n *memNode) writeBack(s int64) {
	if need := min((s+1)*SectorBytes, int64(len(n.cache))); need > int64(len(n.disk)) {
		n.disk = resize(n.disk, need)
	}
	copySector(&n.disk, n.cache, s)
}

// flush writes everything that is dirty to the disk.
func (n *memNode) flush() {
	n.disk = resize(n.disk, int64(len(n.cache)))
	for s := range n.dirty {
		n.writeBack(s)
	}
	clear(n.dirty)
}

func (f *memFile) Datasync() error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	err := f.beginWriting("sync")
	if err == nil {
		f.node.flush()
	}
	return err
}

var _ vfs.Writebacker = (*memFile)(nil)

// Writeback can fail and lose data like a sync, but makes nothing durable.
func (f *memFile) Writeback() error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	return f.beginWriting("writeback")
}

// beginWriting starts an operation that writes dirty sectors. If the operation fails, a random
// subset of them is lost.
func (f *memFile) beginWriting(op string) error {
	err := f.fs.begin(op, f.name, 0, 0)
	if err != nil && !f.fs.off {
		f.node.lose(func() bool { return f.fs.rng.IntN(2) == 0 })
	}
	return err
}

// lose simulates a failed sync: all dirty sectors become clean, but only those chosen by written
// reach the disk.
func (n *memNode) lose(written func() bool) {
	for s := range n.dirty {
		if written() {
			n.writeBack(s)
		}
	}
	clear(n.dirty)
}

func (f *memFile) Truncate(size int64) error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if err := f.fs.begin("truncate", f.name, size, 0); err != nil {
		return err
	}
	f.node.touch(size, int64(len(f.node.cache))) // if the file grows again, the cut sectors must read as zeroes
	f.node.cache = resize(f.node.cache, size)
	return nil
}

func (f *memFile) Size() (int64, error) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if f.fs.off {
		return 0, ErrPowerLost
	}
	return int64(len(f.node.cache)), nil
}

// NextData treats sectors that are all zeroes as holes.
func (f *memFile) NextData(off int64) (int64, error) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()

	if f.fs.off {
		return 0, ErrPowerLost
	}

	for ; off < int64(len(f.node.cache)); off = (off/SectorBytes + 1) * SectorBytes {
		end := min((off/SectorBytes+1)*SectorBytes, int64(len(f.node.cache)))
		if !bytes.Equal(f.node.cache[off:end], zeroes[:end-off]) {
			return off, nil
		}
	}

	return 0, io.EOF
}

// NextHole treats sectors that are all zeroes as holes.
func (f *memFile) NextHole(off int64) (int64, error) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()

	if f.fs.off {
		return 0, ErrPowerLost
	}

	size := int64(len(f.node.cache))
	for ; off < size; off = (off/SectorBytes + 1) * SectorBytes {
		end := min((off/SectorBytes+1)*SectorBytes, size)
		if bytes.Equal(f.node.cache[off:end], zeroes[:end-off]) {
			return off, nil
		}
	}

	return size, nil
}

func (f *memFile) Allocate(off, n int64) error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if err := f.fs.begin("allocate", f.name, off, n); err != nil {
		return err
	}
	if off+n > int64(len(f.node.cache)) {
		f.node.cache = resize(f.node.cache, off+n)
	}
	return nil
}

func (f *memFile) Punch(off, n int64) error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if err := f.fs.begin("punch", f.name, off, n); err != nil {
		return err
	}
	end := min(off+n, int64(len(f.node.cache)))
	if off < end {
		f.node.write(make([]byte, end-off), off, func() bool { return f.fs.rng.IntN(8) == 0 })
	}
	return nil
}

func (f *memFile) StartWriteback(int64, int64) {}

// Drop reloads the clean sectors of the range from the disk.
func (f *memFile) Drop(off, n int64) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if !f.fs.off {
		f.node.drop(off, n)
	}
}

// drop reloads the clean sectors that lie wholly in [off, off+size), or from off on if size is 0.
// The file length does not change.
func (n *memNode) drop(off, size int64) {
	end := int64(len(n.cache))
	if size > 0 {
		end = min(end, (off+size)/SectorBytes*SectorBytes)
	}
	disk := resize(n.disk, int64(len(n.cache)))
	for s := (off + SectorBytes - 1) / SectorBytes; s*SectorBytes < end; s++ {
		if !n.dirty[s] {
			copySector(&n.cache, disk, s)
		}
	}
}

func (f *memFile) Close() error { return nil }
