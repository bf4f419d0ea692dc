package disk

import (
	"context"
	"os"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// salvageWaitMax is how long a read for a repair waits for a disk.
const salvageWaitMax = 10 * time.Second

// Copy fills p with what may be the content of a volume at off, and reports whether it did. The
// caller must verify the bytes.
type Copy func(p []byte, off int64) bool

// Copies returns the disk itself and the files with its saved blocks, for a block that is damaged
// in the store. Unlike Peek, they wait for a disk that is busy or slow, and they read an NBD
// export.
func (d *Disk) Copies() []Copy { return append([]Copy{d.salvage}, d.records.savedCopies()...) }

func (d *Disk) salvage(p []byte, off int64) bool {
	if b := d.remote.Load(); b != nil { // a server may accept only one connection
		return readWithin(d.spec.Place, p, func(p []byte) bool { return b.b.ReadAt(p, off) == nil })
	}
	return d.Peek(p, off) || !d.Status().Point.IsZero() && salvage(d.spec.Kind, d.spec.Place, p, off)
}

// Copies is Disk.Copies for a detached disk. dir is the node's directory for state files. The
// copies take no lock and write nothing, because a machine may be running on the disk.
func (l Left) Copies(fsys vfs.FS, dir string) []Copy {
	if l.Place == "" {
		return nil
	}
	r := records{spec: Spec{ID: l.ID, Kind: l.Kind, Place: l.Place}, fs: fsys, dir: dir}
	return append([]Copy{func(p []byte, off int64) bool { return salvage(l.Kind, l.Place, p, off) }}, r.savedCopies()...)
}

// salvage reads a disk through a descriptor or a connection of its own. Bytes that cannot be read
// are zero.
func salvage(kind Kind, place string, p []byte, off int64) bool {
	return readWithin(place, p, func(p []byte) bool {
		if kind == NBD {
			return readExport(place, p, off)
		}
		return readStorage(place, p, off) > 0
	})
}

// readWithin is like within for a function that fills a buffer.
func readWithin(place string, p []byte, read func([]byte) bool) bool {
	buf := make([]byte, len(p))
	ok := within(place, func() bool { return read(buf) })
	if ok {
		copy(p, buf)
	}
	return ok
}

// hungPlaces holds the places with an abandoned call, so that a dead server does not block ever
// more threads.
var hungPlaces sync.Map

// within returns the result of call, which accesses place, or the zero value after salvageWaitMax.
func within[T any](place string, call func() T) (none T) {
	if _, hung := hungPlaces.Load(place); hung {
		return none
	}

	result, abandoned := make(chan T), make(chan struct{})
	go func() {
		select {
		case result <- call():
		case <-abandoned:
			hungPlaces.Delete(place)
		}
	}()

	select {
	case r := <-result:
		return r
	case <-time.After(salvageWaitMax):
		hungPlaces.Store(place, true)
		close(abandoned)
		return none
	}
}

func readExport(uri string, p []byte, off int64) bool {
	b, _, err := openNBD(context.Background(), uri)
	if err != nil {
		return false
	}
	defer b.Close()
	return b.ReadAt(p, off) == nil
}

// readStorage reads from a regular file or a block device, and returns the number of bytes before
// the first error.
func readStorage(path string, p []byte, off int64) int {
	if info, err := os.Stat(path); err != nil || info.Mode().Type()&^os.ModeDevice != 0 {
		return 0
	}
	f, err := os.Open(path)
	if err != nil {
		return 0
	}
	defer f.Close()
	n, _ := f.ReadAt(p, off)
	return n
}
