package wal

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"math"
	"path/filepath"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
)

// logFile is a file that holds one segment at a time.
type logFile struct {
	file    vfs.File // nil until the file is created
	name    string
	room    int64 // file length in bytes, at most Options.SegmentBytes
	punched int64 // length of the hole punched after the header, in bytes
	whole   bool  // the whole file is known to be allocated
	cold    bool  // the file is free and was dropped from the page cache

	unwritten *unwrittenTail // nil if the file is short, was filled with zeroes, or was found by a recovery
}

// diskUsage returns the disk space that the file occupies, in bytes.
func (f *logFile) diskUsage() int64 { return f.room - f.punched }

func segmentName(dir string, i int) string { return filepath.Join(dir, fmt.Sprintf("log-%06d.seg", i)) }

// isOutOfSpace reports whether err means that disk space or file descriptors have run out. Such an
// error does not damage the log, and a later attempt may succeed.
func isOutOfSpace(err error) bool { return vfs.IsNoSpace(err) || vfs.IsNoFiles(err) }

// fileMaker performs the disk I/O for segmentPool. It has no mutable state.
type fileMaker struct {
	opt     *Options
	synced  func() ident.Seq
	hurried func() bool // reports whether to skip pre-zeroing new files
}

// segment turns f into the segment with the given number and syncs its header. On error it removes
// the file.
func (m fileMaker) segment(f logFile, number uint64) (_ *segment, err error) {
	defer func() {
		if err != nil && f.file != nil {
			m.remove(f)
		}
	}()

	if f.file == nil {
		err = m.create(&f)
	} else if !f.whole {
		err = f.file.Allocate(0, f.room)
	}

	if err != nil {
		return nil, fmt.Errorf("new segment: %w", err)
	}

	f.whole, f.cold = true, false
	var random [8]byte
	_, _ = rand.Read(random[:]) // never fails: crypto/rand ends the process instead

	s := &segment{
		logFile: f,
		Header: Header{
			Group:       m.opt.Group,
			Number:      number,
			Incarnation: binary.LittleEndian.Uint64(random[:]),
			Bytes:       m.opt.SegmentBytes,
			Synced:      m.synced(),
		},
	}

	s.seed = seedOf(s.Incarnation)
	if _, err = f.file.WriteAt(s.encode(), 0); err == nil {
		err = f.file.Datasync()
	}
	if err != nil {
		return nil, fmt.Errorf("header of segment %d: %w", number, err)
	}
	return s, nil
}

// zeroes is never written to.
var zeroes [64 << 10]byte

// create creates and allocates the file and makes its directory entry durable. Unless the log is in
// a hurry, it fills the file with zeroes. That makes every later fdatasync cheaper, because the
// file system no longer has to mark blocks as written.
func (m fileMaker) create(f *logFile) (err error) {
	if f.file, err = m.opt.FS.Create(f.name); err != nil {
		return err
	}
	if err := f.file.Allocate(0, f.room); err != nil {
		return err
	}

	var off int64
	for ; off < f.room && !m.hurried(); off += int64(len(zeroes)) {
		if _, err := f.file.WriteAt(zeroes[:min(int64(len(zeroes)), f.room-off)], off); err != nil {
			return err
		}
		if m.opt.Disk.Flushing() { // otherwise a host's flush would wait for the whole file
			if err := vfs.Writeback(f.file); err != nil {
				return err
			}
		}
	}

	if off < f.room && f.room > m.opt.ShortBytes {
		f.unwritten = &unwrittenTail{from: off}
	}
	return m.opt.FS.SyncDir(m.opt.Dir)
}

func (m fileMaker) remove(f logFile) {
	f.file.Close()
	_ = m.opt.FS.Remove(f.name) // a leftover file is treated as free at the next start
}

// availableBytes returns how many bytes of disk space new files may use.
func (m fileMaker) availableBytes() int64 {
	if free, ok := m.opt.FS.Free(m.opt.Dir); ok {
		return free - m.opt.LeaveBytes
	}
	return math.MaxInt64
}
