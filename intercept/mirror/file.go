package mirror

import (
	"fmt"
	"io/fs"
	"strings"
	"sync"

	"github.com/weirstor/weir/intercept/vfs"
)

const (
	logSuffix = ".seg"   // of the segments of a write log
	resendMax = 64 << 20 // bytes; after a longer change has failed locally, a resync repairs the secondary
)

// file is an open mirrored file.
type file struct {
	fs    *FS
	local vfs.File
	node  *node
	isLog bool

	inUse  sync.RWMutex // shared by the calls that use node, so that Close does not drop the reference too early
	closed bool
}

var (
	_ vfs.File        = (*file)(nil)
	_ vfs.Prefetcher  = (*file)(nil)
	_ vfs.Writebacker = (*file)(nil)
)

// wrap returns the mirrored file for local. The caller holds the path lock.
func (f *FS) wrap(local vfs.File, rel string) *file {
	return &file{fs: f, local: local, node: f.tree.ref(rel), isLog: strings.HasSuffix(rel, logSuffix)}
}

func (f *file) Close() error {
	f.inUse.Lock()
	defer f.inUse.Unlock()
	if !f.closed {
		f.closed = true
		f.fs.tree.unref(f.node)
	}
	return f.local.Close()
}

func (f *file) Size() (int64, error) { return f.local.Size() }

func (f *file) ReadAt(p []byte, off int64) (int, error) {
	return read(f.fs, func() (int, error) { return f.local.ReadAt(p, off) })
}

func (f *file) ReadvAt(bufs [][]byte, off int64) error {
	_, err := read(f.fs, func() (struct{}, error) { return struct{}{}, f.local.ReadvAt(bufs, off) })
	return err
}

func (f *file) NextData(off int64) (int64, error) {
	return read(f.fs, func() (int64, error) { return f.local.NextData(off) })
}

func (f *file) NextHole(off int64) (int64, error) {
	return read(f.fs, func() (int64, error) { return f.local.NextHole(off) })
}

func (f *file) Prefetch(off, n int64) {
	if p, ok := f.local.(vfs.Prefetcher); ok {
		p.Prefetch(off, n)
	}
}

func (f *file) WriteAt(p []byte, off int64) (n int, err error) {
	err = f.change(opWrite, off, int64(len(p)), [][]byte{p}, func() error {
		n, err = f.local.WriteAt(p, off)
		return err
	})
	return n, err
}

func (f *file) WritevAt(bufs [][]byte, off int64) error {
	var n int64
	for _, b := range bufs {
		n += int64(len(b))
	}
	return f.change(opWrite, off, n, bufs, func() error { return f.local.WritevAt(bufs, off) })
}

func (f *file) Truncate(size int64) error {
	return f.change(opTruncate, size, 0, nil, func() error { return f.local.Truncate(size) })
}

func (f *file) Allocate(off, n int64) error {
	return f.change(opAllocate, off, n, nil, func() error { return f.local.Allocate(off, n) })
}

func (f *file) Punch(off, n int64) error {
	return f.change(opPunch, off, n, nil, func() error { return f.local.Punch(off, n) })
}

// change applies a change to the local file, records it in the dirty map, and queues it for the
// secondary. bufs is the data of a write.
func (f *file) change(o op, off, n int64, bufs [][]byte, apply func() error) error {
	f.inUse.RLock()
	defer f.inUse.RUnlock()

	if f.closed {
		return fs.ErrClosed
	}

	node := f.node
	node.mu.RLock()
	if !f.fs.enabled.Load() {
		defer node.mu.RUnlock()
		return apply()
	}
	node.mu.RUnlock()

	l := f.fs.lockFile(node)
	defer node.mu.Unlock()

	if l != nil && node.dirty.clean() {
		node.remote.lane = l.lanes[f.laneFor(o)]
	}

	changed := n // the length of the range whose content may change
	if o == opAllocate {
		changed = 0
	}

	if o == opTruncate {
		node.dirty.markFrom(off)
	} else {
		node.dirty.mark(off, changed)
	}

	err := f.fs.onDisk(apply)
	switch remote := node.remote; {
	case l == nil:
	case err != nil:
		if err := f.resend(remote, off, changed); err != nil {
			l.fail(fmt.Errorf("a change has failed on the primary, and its effect is unknown: %w", err))
		}
	case o == opWrite:
		remote.lane.putWrite(remote.handle, bufs, off, n)
	default:
		remote.lane.put(message{op: o, handle: remote.handle, off: off, n: n})
	}

	return err
}

// laneFor chooses the lane for the changes from o up to the next sync. A new log segment begins
// with an allocation, and is then filled with zeroes, which must not delay the writes of hosts.
func (f *file) laneFor(o op) int {
	if f.isLog && o == opWrite {
		return logLane
	}
	return bulkLane
}

// resend sends the file's length and a range of its content, because a failed change may have been
// applied in part.
func (f *file) resend(remote remoteFile, off, n int64) error {
	size, err := f.local.Size()
	if err != nil {
		return err
	}

	remote.lane.put(message{op: opTruncate, handle: remote.handle, off: size})
	if off < 0 || off >= size || n <= 0 {
		return nil
	}
	if n = min(n, size-off); n > resendMax {
		return fmt.Errorf("%d bytes are affected", n)
	}

	_, err = copyRange(f.local, remote, span{off, off + n}, false)
	return err
}

func (f *file) Datasync() error {
	f.inUse.RLock()
	defer f.inUse.RUnlock()
	if f.closed {
		return fs.ErrClosed
	}
	if l := f.fs.waiting(); l != nil {
		return l.settle(l.syncFile(f.node, f.local, l.timeout()))
	}
	f.hintOpen(opWriteback, 0, 0) // keeps the sync at the end of a resync short
	return f.fs.flushLocal(f.node, f.local.Datasync)
}

// Writeback implements vfs.Writebacker. The secondary only starts its write-back, and reports an
// error at the next sync.
func (f *file) Writeback() error {
	f.inUse.RLock()
	defer f.inUse.RUnlock()
	if f.closed {
		return fs.ErrClosed
	}
	f.hintOpen(opWriteback, 0, 0)
	return f.fs.flushLocal(f.node, func() error { return vfs.Writeback(f.local) })
}

func (f *file) StartWriteback(off, n int64) {
	f.hint(opWriteback, off, n)
	f.local.StartWriteback(off, n)
}

func (f *file) Drop(off, n int64) {
	f.hint(opDrop, off, n)
	f.local.Drop(off, n)
}

// hint passes advice about the page cache to the secondary, if it has the file open.
func (f *file) hint(o op, off, n int64) {
	f.inUse.RLock()
	defer f.inUse.RUnlock()
	if !f.closed {
		f.hintOpen(o, off, n)
	}
}

// hintOpen is hint for a caller that holds inUse.
func (f *file) hintOpen(o op, off, n int64) {
	l := f.fs.forwarding()
	if l == nil || off < 0 || n < 0 || off+n < 0 {
		return
	}
	f.node.mu.RLock()
	defer f.node.mu.RUnlock()
	if remote := f.node.remote; remote.link == l && remote.handle != 0 {
		remote.lane.put(message{op: o, handle: remote.handle, off: off, n: n})
		remote.lane.flushLater()
	}
}
