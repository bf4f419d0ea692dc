package wal

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/weirstor/weir/intercept/vfs"
)

// A log that is opened goes on in a new segment, also on a disk that is full: what hosts discard then is what makes room, and it must be
// written down first. So some of the disk is kept back in a file, and such a start takes from that, and makes do with a tiny segment.

const (
	spareName   = "spare"
	spareMost   = 1 << 20 // bytes
	tinyDivisor = 4       // part of the file that a tiny segment takes
)

func (m maker) spareBytes() int64 { return min(spareMost, align(m.opt.SegmentBytes/2, PageBytes)) }

// tinyBytes is the length of a tiny segment.
func (m maker) tinyBytes() int64 {
	return min(m.opt.SegmentBytes, max(SegmentBytesMin, align(m.spareBytes()/tinyDivisor, PageBytes)))
}

// keepSpare keeps space back, if there is enough left beside it; false if it is to be tried again.
func (m maker) keepSpare() bool {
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
	_ = f.Truncate(0) // no room after all
	return false
}

func (m maker) openSpare() (vfs.File, error) {
	name := filepath.Join(m.opt.Dir, spareName)
	f, err := m.opt.FS.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return m.opt.FS.Create(name)
	}
	return f, err
}

// takeSpare gives up what a tiny segment and what is written beside it take.
func (m maker) takeSpare() {
	f, err := m.opt.FS.Open(filepath.Join(m.opt.Dir, spareName))
	if err != nil {
		return // there is none: then what is left on the disk must do
	}
	defer f.Close()
	if size, err := f.Size(); err == nil {
		_ = f.Truncate(max(0, size-m.tinyBytes()-m.tinyBytes()/4))
	}
}
