package index

import (
	"fmt"

	"github.com/weirstor/weir/raftstore/diskspace"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// openBytes is the free space that opening the index may need.
const openBytes = 4 << 20

// openFS sets up the database's file system, whose operations wait for free space when the disk is
// full.
func (d *DB) openFS(dir string, opt Options) error {
	fs := opt.FS
	parent := fs.PathDir(dir)
	spare, err := diskspace.NewSpare(fs, fs.PathJoin(parent, fs.PathBase(dir)+".spare"), opt.SpareBytes)
	if err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}

	d.fs = diskspace.NewFS(fs, spare, d.logFull)
	if opt.SpareBytes >= openBytes && spare.Held() {
		return nil
	}

	u, err := fs.GetDiskUsage(parent)
	if err != nil || u.TotalBytes == 0 || u.AvailBytes >= openBytes {
		return nil // if usage is unknown, a later write detects a full disk
	}
	return fmt.Errorf("snapshot index: %w: %d bytes are free in %s, %d are needed", storepack.ErrFull, u.AvailBytes, parent, int64(openBytes))
}

// logFull logs that the disk has become full or has free space again.
func (d *DB) logFull(full bool) {
	if full {
		d.logger.Error("snapshot index: the disk is full; no points are ingested until it has space, but stored points can be read")
		return
	}
	d.logger.Info("snapshot index: the disk has space again")
}

// Full returns storepack.ErrFull while the disk has no space for new points. Existing points can
// still be read and forgotten. Full also probes for free space, so calling it lets a stalled index
// resume.
func (d *DB) Full() error {
	if err := d.fs.Check(); err != nil {
		return fmt.Errorf("snapshot index: %w: %w", storepack.ErrFull, err)
	}
	return nil
}

// Waiting returns the number of database operations that are waiting for free space.
func (d *DB) Waiting() int { return d.fs.Waiting() }

// StopWaiting makes current and future calls that wait for free space return storepack.ErrFull.
// Only Close may be called afterwards.
func (d *DB) StopWaiting() { d.fs.StopWaiting() }
