package mirror

import (
	"fmt"

	"github.com/weirstor/weir/intercept/vfs"
)

// onDisk makes a call to the local disk. While the FS is paired, it reports a call that fails or
// hangs.
func onDisk[T any](f *FS, call func() (T, error)) (T, error) {
	l := f.paired()
	if l == nil {
		return call()
	}
	calls := l.watchdog.begin()
	result, err := call()
	calls.Add(-1)
	if err != nil && isDiskFailure(err) {
		l.diskFailed(err)
	}
	return result, err
}

func (f *FS) onDisk(call func() error) error {
	_, err := onDisk(f, func() (struct{}, error) { return struct{}{}, call() })
	return err
}

// read is onDisk for a read, whose result must also pass Options.AfterRead.
func read[T any](f *FS, call func() (T, error)) (T, error) {
	result, err := onDisk(f, call)
	if f.opt.AfterRead != nil && f.paired() != nil {
		f.opt.AfterRead()
	}
	return result, err
}

// flushLocal runs a local sync or write-back of the file n. After a failure, the file's content is
// unknown, and the link is broken.
func (f *FS) flushLocal(n *node, flush func() error) error {
	l := f.link.Load()
	if l != nil {
		defer l.watchdog.begin().Add(-1)
	}

	err := flush()
	if err != nil {
		n.dirty.markSyncFailed()
		l = f.link.Load()
	}

	switch {
	case l == nil:
	case err != nil:
		l.diskFailed(err)
	default:
		l.watchdog.syncs.Add(1)
	}

	return err
}

// diskFailed breaks the link because of the primary's disk, and reports that if the FS is paired.
func (l *Link) diskFailed(err error) {
	l.fail(fmt.Errorf("the primary's disk has failed: %w", err))
	if f := l.fs; f.opt.DiskFailed != nil && f.paired() == l {
		f.opt.DiskFailed(err)
	}
}

// directReader is a mirrored file that was opened with OpenDirect.
type directReader struct {
	vfs.Reader
	fs *FS
}

func (r directReader) ReadAt(p []byte, off int64) (int, error) {
	return read(r.fs, func() (int, error) { return r.Reader.ReadAt(p, off) })
}
