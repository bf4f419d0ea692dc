package durabletest

import (
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Drops is a file system that notes which files are dropped from the page cache after they were
// opened for reading.
type Drops struct {
	vfs.FS // in memory

	mu    sync.Mutex
	names []string
}

// Open implements vfs.FS.
func (d *Drops) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := d.FS.Open(name, opts...)
	if err != nil {
		return nil, err
	}
	return dropping{f, d, name}, nil
}

// Take returns the paths of the files that were dropped since the last call, in order.
func (d *Drops) Take() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	names := d.names
	d.names = nil
	return names
}

type dropping struct {
	vfs.File
	of   *Drops
	name string
}

func (f dropping) Drop(int64, int64) {
	f.of.mu.Lock()
	defer f.of.mu.Unlock()
	f.of.names = append(f.of.names, f.name)
}
