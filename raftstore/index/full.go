package index

import (
	"fmt"

	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/room"
)

// openBytes is what opening the index may need.
const openBytes = 4 << 20

// openRoom makes the file system of the database, whose operations wait for space.
func (d *DB) openRoom(dir string, opt Options) error {
	fs := opt.FS
	parent := fs.PathDir(dir)
	spare, err := room.NewSpare(fs, fs.PathJoin(parent, fs.PathBase(dir)+".spare"), opt.SpareBytes)
	if err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}
	d.fs = room.NewFS(fs, spare, d.told)
	if opt.SpareBytes >= openBytes && spare.Held() {
		return nil
	}
	u, err := fs.GetDiskUsage(parent)
	if err != nil || u.TotalBytes == 0 || u.AvailBytes >= openBytes {
		return nil // a file system that can not tell says so later
	}
	return fmt.Errorf("snapshot index: %w: %d bytes are free in %s, %d are needed", storepack.ErrFull, u.AvailBytes, parent, int64(openBytes))
}

// told is told of a disk that runs full, and of its recovery.
func (d *DB) told(full bool) {
	if full {
		d.logger.Error("snapshot index: the disk is full; no points are taken in until it has room, those that are here can be read")
		return
	}
	d.logger.Info("snapshot index: the disk has room again")
}

// Full returns storepack.ErrFull while the disk has no room for new points. What is there can be read, and forgotten. It looks for
// room itself: an index that was full goes on by being asked.
func (d *DB) Full() error {
	if err := d.fs.Check(); err != nil {
		return fmt.Errorf("snapshot index: %w: %w", storepack.ErrFull, err)
	}
	return nil
}

// Waiting returns how many operations of the database wait for room on its disk.
func (d *DB) Waiting() int { return d.fs.Waiting() }

// Leave has calls that wait for room on a full disk return with storepack.ErrFull, now and from now on. Only Close may follow.
func (d *DB) Leave() { d.fs.Leave() }
