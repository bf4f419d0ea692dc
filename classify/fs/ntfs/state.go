package ntfs

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/weirstor/weir/classify/fs"
)

// The Volume Shadow Copy header is in the last sector of $Boot.
const (
	shadowHeader = 7680
	shadowMagic  = "\x6b\x87\x08\x38\x76\xc1\x48\x4e\xb7\xae\x04\x04\x6e\x6c\xc7\x52"
)

// FreeSpaceWarning implements fs.Locator. Shadow copies matter because they read a deleted file
// from its old clusters, which are listed as free, until those are overwritten.
func (f *FileSystem) FreeSpaceWarning() (string, error) {
	for _, check := range []struct {
		is  func() (bool, error)
		why string
	}{
		{f.flagged, fs.NotUnmounted},
		{f.logInUse, fs.NotUnmounted + ", or Windows uses fast startup"},
		{f.hibernated, "Windows is hibernated"},
		{f.shadowed, "it has shadow copies"},
	} {
		if is, err := check.is(); is || err != nil {
			return check.why, err
		}
	}

	return "", nil
}

// Replay reports whether the log may hold changes that are missing from the rest of the file
// system. This package does not replay the log.
func (f *FileSystem) Replay() (fs.Replay, error) {
	if inUse, err := f.logInUse(); !inUse || err != nil {
		return fs.Replay{}, err
	}
	return fs.Replay{Cut: "Windows had it mounted, and Weir does not replay the NTFS log"}, nil
}

// flagged reports whether $Volume is marked as dirty or as having an unfinished chkdsk run.
func (f *FileSystem) flagged() (bool, error) {
	const dirty, checking = 0x0001, 0x4000
	raw, err := f.readRecord(recordVolume)
	if err != nil || raw == nil {
		return true, err
	}
	w := &file{f: f, ino: &fs.Inode{}}
	w.attributes(raw)
	return len(w.volume) < 12 || le16(w.volume, 10)&(dirty|checking) != 0, nil
}

// logInUse reports whether one of the two restart pages of $LogFile is neither wiped nor closed.
// Windows writes version 2 while it runs or keeps metadata for a fast startup, and version 1 when
// it unmounts.
func (f *FileSystem) logInUse() (bool, error) {
	const page, noClient, closed = 4096, 0xffff, 0x0002
	for _, at := range []int64{0, page} {
		b, err := f.sectorOf(recordLog, at)
		if err != nil || b == nil {
			return true, err
		}
		if bytes.Count(b, []byte{0xff}) == len(b) {
			continue
		}
		area := int(le16(b, 24))
		if string(b[:4]) != "RSTR" || le16(b, 28) != 1 || area+16 > len(b) || le16(b, area+12) != noClient && le16(b, area+14)&closed == 0 {
			return true, nil
		}
	}

	return false, nil
}

func (f *FileSystem) hibernated() (bool, error) {
	root, err := f.Inode(recordRoot)
	if err != nil || root == nil {
		return false, err
	}

	var memory uint64
	err = f.ReadDir(root, func(name []byte, child uint64) bool {
		if strings.EqualFold(string(name), "hiberfil.sys") {
			memory = child
		}
		return memory == 0
	})
	if err != nil || memory == 0 {
		return false, err
	}

	b, err := f.sectorOf(memory, 0)
	return b != nil && bytes.EqualFold(b[:4], []byte("hibr")), err
}

// shadowed reports whether the shadow copy header points to a catalog.
func (f *FileSystem) shadowed() (bool, error) {
	var b [56]byte
	if err := f.r.ReadAt(b[:], shadowHeader); err != nil {
		return false, fmt.Errorf("ntfs header of shadow copies: %w", err)
	}
	return string(b[:16]) == shadowMagic && le64(b[:], 48) != 0, nil
}

// sectorOf reads 512 bytes at offset at of a file. It returns nil if the file has no data there.
func (f *FileSystem) sectorOf(record uint64, at int64) ([]byte, error) {
	ino, err := f.Inode(record)
	if err != nil || ino == nil {
		return nil, err
	}

	b := make([]byte, 512)
	off, n := offsetOf(ino.Runs, at)
	if n < int64(len(b)) {
		return nil, nil
	}
	if err := f.r.ReadAt(b, off); err != nil {
		return nil, fmt.Errorf("ntfs file %d: %w", record, err)
	}
	return b, nil
}
