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

// logFile is a file for segments.
type logFile struct {
	file    vfs.File // nil: it is still to be made
	name    string
	room    int64 // its length: Options.SegmentBytes at most
	punched int64 // bytes after the header that were given back to the file system
	whole   bool  // all of it is known to be allocated
	cold    bool  // it is free, and its cached pages have been dropped
}

// taken is what the file takes of the disk, in bytes.
func (f *logFile) taken() int64 { return f.room - f.punched }

func segmentName(dir string, i int) string { return filepath.Join(dir, fmt.Sprintf("log-%06d.seg", i)) }

// noRoom reports whether err says that there is no room for a segment, on the disk or among the files that may be open:
// nothing of the log is harmed, and it may go later.
func noRoom(err error) bool { return vfs.IsNoSpace(err) || vfs.IsNoFiles(err) }

// maker does the supply's work on the disk. It has no state.
type maker struct {
	opt     *Options
	synced  func() ident.Seq
	hurried func() bool // new files are not to be written with zeroes
}

// segment turns f into segment number, with its header on stable storage. After an error there is no file.
func (m maker) segment(f logFile, number uint64) (_ *segment, err error) {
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
	s := &segment{logFile: f, Header: Header{
		Group: m.opt.Group, Number: number, Incarnation: binary.LittleEndian.Uint64(random[:]),
		Bytes: m.opt.SegmentBytes, Synced: m.synced(),
	}}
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

// create makes the file, its name durable. If there is time it is written once with zeroes, which makes every later fdatasync of it
// cheaper: the disk's blocks need not be marked as written then.
func (m maker) create(f *logFile) (err error) {
	if f.file, err = m.opt.FS.Create(f.name); err != nil {
		return err
	}
	if err := f.file.Allocate(0, f.room); err != nil {
		return err
	}
	for off := int64(0); off < f.room && !m.hurried(); off += int64(len(zeroes)) {
		if _, err := f.file.WriteAt(zeroes[:min(int64(len(zeroes)), f.room-off)], off); err != nil {
			return err
		}
		if m.opt.Disk.Flushing() { // else a flush would wait for the whole file
			if err := vfs.Writeback(f.file); err != nil {
				return err
			}
		}
	}
	return m.opt.FS.SyncDir(m.opt.Dir)
}

func (m maker) remove(f logFile) {
	f.file.Close()
	_ = m.opt.FS.Remove(f.name) // a file that stays is taken for a free one at the next start
}

// diskRoom is how many bytes new files may take of the disk.
func (m maker) diskRoom() int64 {
	if free, ok := m.opt.FS.Free(m.opt.Dir); ok {
		return free - m.opt.LeaveBytes
	}
	return math.MaxInt64
}
