package intercept

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"syscall"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/vfs"
)

// indexName is the file in which replication saves its index of earlier content. The group stores
// the file and does not interpret it.
const indexName = "index"

// indexLeaveBytes is the disk space that must stay free beside a new index file. Hosts' writes
// matter more than a cache.
const indexLeaveBytes = 256 << 20

// ReadIndex calls read with the content of the group's index file. It returns fs.ErrNotExist if
// there is none.
func (g *Group) ReadIndex(read func(io.Reader) error) error {
	f, err := g.dir.fs.Open(filepath.Join(g.dir.path, indexName))
	if err != nil {
		return err
	}
	defer f.Close()
	defer f.Drop(0, 0)
	size, err := f.Size()
	if err != nil {
		return err
	}
	return read(io.NewSectionReader(f, 0, size))
}

// WriteIndex atomically replaces the group's index file with the output of write, which has about
// size bytes. If the disk is nearly full, it removes the file instead and returns an ENOSPC error.
// Calls must not overlap.
func (g *Group) WriteIndex(size int64, write func(io.Writer) error) error {
	name := filepath.Join(g.dir.path, indexName)
	if free, short := g.dir.eitherLacksSpace(size + g.dir.reserveBytes + indexLeaveBytes); short {
		err := fmt.Errorf("%w: %d bytes are free in %s", syscall.ENOSPC, free, g.dir.path)
		for _, old := range []string{name, name + newSuffix} {
			if failed := g.dir.fs.Remove(old); !errors.Is(failed, fs.ErrNotExist) {
				err = errors.Join(err, failed)
			}
		}
		return err
	}

	f, err := durable.Put(g.dir.fs, name, name+newSuffix, func(f vfs.File) error { return write(&writebackWriter{file: f}) })
	if err != nil {
		return err
	}

	f.Drop(0, 0)
	return f.Close()
}

// writebackWriter appends to a file and starts the write-back of each part at once, so that the
// final sync is short.
type writebackWriter struct {
	file vfs.File
	off  int64
}

// Write implements io.Writer.
func (w *writebackWriter) Write(p []byte) (int, error) {
	n, err := w.file.WriteAt(p, w.off)
	w.file.StartWriteback(w.off, int64(n))
	w.off += int64(n)
	return n, err
}
