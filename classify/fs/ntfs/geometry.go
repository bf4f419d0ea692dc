package ntfs

import (
	"encoding/binary"
	"fmt"
	"math/bits"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/target"
)

// Record numbers of the system files.
const (
	recordMFT     = 0
	recordMirror  = 1
	recordLog     = 2
	recordVolume  = 3
	recordRoot    = 5
	recordBitmap  = 6
	recordSecure  = 9
	recordFirst   = 24 // first record for users' files
	bootBytes     = 8 << 10
	maxListBytes  = 256 << 10 // size limit for an attribute list
	maxExtensions = 512       // limit on the extension records of one file
)

// FileSystem is an NTFS file system. It implements fs.FileSystem.
type FileSystem struct {
	r       fs.View
	size    int64
	cluster int64
	record  int64
	index   int64
	total   int64 // size in bytes, according to the boot sector
	mft     []fs.Run
	records int64
}

var _ fs.FileSystem = (*FileSystem)(nil)

// Open looks for a file system at the start of r, which has size bytes. It returns nil without
// error if there is none.
func Open(r fs.View, size int64) (*FileSystem, error) {
	if size < 1<<20 {
		return nil, nil
	}

	var boot [512]byte
	if err := r.ReadAt(boot[:], 0); err != nil {
		return nil, fmt.Errorf("ntfs boot sector: %w", err)
	}

	f := &FileSystem{r: r, size: size}
	lcn, ok := f.parse(boot[:])
	if !ok {
		return nil, nil
	}

	ok, err := f.findMFT(lcn)
	if err != nil || !ok {
		return nil, err
	}
	return f, nil
}

// Kind implements fs.FileSystem.
func (f *FileSystem) Kind() string { return "ntfs" }

// Size implements fs.FileSystem.
func (f *FileSystem) Size() int64 { return f.total }

// BackupInPlace implements fs.FileSystem. The backup boot sector follows the last sector of the
// file system. Resizing rounds the size down to whole clusters, so the backup can lie up to one
// cluster further.
func (f *FileSystem) BackupInPlace() (bool, error) {
	boot, behind := make([]byte, 512), make([]byte, min(f.cluster+512, f.size-f.total))
	if err := f.r.ReadAt(boot, 0); err != nil {
		return false, fmt.Errorf("ntfs backup boot sector: %w", err)
	}
	if err := f.r.ReadAt(behind, f.total); err != nil {
		return false, fmt.Errorf("ntfs backup boot sector: %w", err)
	}
	for ; len(behind) >= 512; behind = behind[512:] {
		sameSize, sameSerial := le64(behind, 0x28) == le64(boot, 0x28), le64(behind, 0x48) == le64(boot, 0x48)
		if string(behind[3:11]) == "NTFS    " && sameSize && sameSerial {
			return true, nil
		}
	}
	return false, nil
}

// Root implements fs.FileSystem.
func (f *FileSystem) Root() uint64 { return recordRoot }

// Reserved implements fs.FileSystem. The first 24 records are reserved, except the root.
func (f *FileSystem) Reserved(number uint64) bool {
	return number < recordFirst && number != recordRoot
}

// parse reads the geometry from the boot sector. It returns the first cluster of $MFT and whether
// the geometry is valid.
func (f *FileSystem) parse(boot []byte) (uint64, bool) {
	sector := int64(le16(boot, 0x0b))
	if string(boot[3:11]) != "NTFS    " || sector < 256 || sector > 4096 || bits.OnesCount64(uint64(sector)) != 1 {
		return 0, false
	}

	per := int64(boot[0x0d])
	if per > 0x80 {
		if per < 0xf0 {
			return 0, false
		}
		per = 1 << (256 - per)
	}

	f.cluster = sector * per
	f.record, f.index = f.unit(int8(boot[0x40])), f.unit(int8(boot[0x44]))

	sectors := le64(boot, 0x28)
	switch {
	case f.cluster == 0 || f.cluster > 2<<20 || bits.OnesCount64(uint64(f.cluster)) != 1:
		return 0, false
	case f.record < 512 || f.record > 64<<10 || bits.OnesCount64(uint64(f.record)) != 1:
		return 0, false
	case f.index < 512 || f.index > 64<<10 || bits.OnesCount64(uint64(f.index)) != 1:
		return 0, false
	case sectors == 0 || sectors > uint64(f.size/sector):
		return 0, false
	}

	f.total = int64(sectors) * sector
	return le64(boot, 0x30), true
}

// unit decodes a size field of the boot sector: n clusters, or 2^-n bytes if n is negative.
func (f *FileSystem) unit(n int8) int64 {
	if n >= 0 {
		return int64(n) * f.cluster
	}
	if n < -20 {
		return 0
	}
	return 1 << -n
}

// span returns the byte range of n clusters starting at lcn. The range is empty if they are out of
// bounds.
func (f *FileSystem) span(lcn, n uint64) target.Range {
	clusters := uint64(f.total / f.cluster)
	if n == 0 || lcn >= clusters || n > clusters-lcn {
		return target.Range{}
	}
	return target.Range{Off: int64(lcn) * f.cluster, Len: int64(n) * f.cluster}
}

// findMFT reads record 0 at cluster lcn to locate the rest of $MFT.
func (f *FileSystem) findMFT(lcn uint64) (bool, error) {
	s := f.span(lcn, 1)
	if s.Len == 0 {
		return false, nil
	}

	f.mft, f.records = []fs.Run{{File: 0, Off: s.Off, Len: max(s.Len, f.record)}}, 1
	raw, err := f.readRecord(recordMFT)
	if err != nil || raw == nil {
		return false, err
	}

	rec := &file{f: f, fuel: fs.NewReadBudget(maxExtensions), ino: &fs.Inode{}}
	rec.attributes(raw)
	if len(rec.data.runs) == 0 {
		return false, nil
	}

	f.learnMFT(rec.data)
	if rec.list == nil {
		return true, nil
	}

	// $MFT is so fragmented that its remaining runs are in extension records.
	if err := rec.extensions(recordMFT); err != nil {
		return false, err
	}

	f.learnMFT(rec.data)
	return true, nil
}

// learnMFT stores the runs of $MFT, and limits the number of records to those that fit in the runs.
func (f *FileSystem) learnMFT(s stream) {
	room := int64(0)
	for _, r := range s.runs {
		room += min(r.Len, f.total)
		if room >= s.size {
			break
		}
	}
	f.mft = s.runs
	f.records = min(s.size, room, f.total) / f.record
}

func le16(b []byte, at int) uint16 { return binary.LittleEndian.Uint16(b[at:]) }
func le32(b []byte, at int) uint32 { return binary.LittleEndian.Uint32(b[at:]) }
func le64(b []byte, at int) uint64 { return binary.LittleEndian.Uint64(b[at:]) }
