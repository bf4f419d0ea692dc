package wal

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/weirstor/weir/intercept/vfs"
)

// A reopened log always continues in a new segment. This must work on a full disk too, because
// hosts free space by discarding data, and discards have to be logged first. A spare file therefore
// reserves some disk space. When the disk is full, recovery takes space from that file and uses it
// for a tiny segment.

const (
	spareName   = "spare"
	spareMax    = 1 << 20 // bytes
	tinyDivisor = 4       // a tiny segment is this many times smaller than the spare file
)

func (m fileMaker) spareBytes() int64 { return min(spareMax, align(m.opt.SegmentBytes/2, PageBytes)) }

// tinyBytes is the length of a tiny segment.
func (m fileMaker) tinyBytes() int64 {
	return min(m.opt.SegmentBytes, max(SegmentBytesMin, align(m.spareBytes()/tinyDivisor, PageBytes)))
}

// keepSpare allocates the spare file if the disk has enough free space. It returns false if the
// caller should retry later.
func (m fileMaker) keepSpare() bool {
	free, ok := m.opt.FS.Free(m.opt.Dir)
	if ok && free < m.spareBytes()+2*m.opt.ShortBytes {
		return false
	}

	f, err := m.openSpare()
	if err != nil {
		return false
	}
	defer f.Close()

	if size, err := f.Size(); err != nil || size >= m.spareBytes() || f.Allocate(0, m.spareBytes()) == nil {
		return err == nil
	}

	_ = f.Truncate(0) // the allocation failed; release any part of it
	return false
}

func (m fileMaker) openSpare() (vfs.File, error) {
	name := filepath.Join(m.opt.Dir, spareName)
	f, err := m.opt.FS.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return m.opt.FS.Create(name)
	}
	return f, err
}

// takeSpare shrinks the spare file by enough for a tiny segment and the other data that is written
// at startup.
func (m fileMaker) takeSpare() {
	f, err := m.opt.FS.Open(filepath.Join(m.opt.Dir, spareName))
	if err != nil {
		return // there is no spare file, so the remaining disk space has to suffice
	}
	defer f.Close()
	if size, err := f.Size(); err == nil {
		_ = f.Truncate(max(0, size-m.tinyBytes()-m.tinyBytes()/4))
	}
}
