package layout

import (
	"slices"

	"github.com/weirstor/weir/classify/fs"
)

// Table is what the partition table of a disk shows about how the disk boots.
type Table struct {
	Types      []string // of the partitions: a GUID in upper case, or an MBR type such as 0x83
	GPT        bool
	SectorSize int   // bytes; 0 if there is no table
	BootCode   bool  // the first sector has code for the BIOS
	Active     bool  // an MBR partition is marked as the one to boot
	End        int64 // the offset after the last partition, or after a GPT's backup header

	PartitionsEnd int64 // the offset after the last partition
}

// ReadTable reads the partition table of a disk of the given size. A disk without one gives no
// error.
func ReadTable(r fs.View, size int64) (t Table, err error) {
	var first [512]byte
	if size < 8192 { // too small for the places at which a table is searched
		return t, nil
	}
	if err := r.ReadAt(first[:], 0); err != nil {
		return t, err
	}

	t.BootCode = first[510] == 0x55 && first[511] == 0xaa && slices.Max(first[:440]) != 0
	t.Active = t.BootCode && slices.Contains([]byte{first[446], first[462], first[478], first[494]}, 0x80)
	name, parts, err := readPartitions(r, size, func(off, n int64, _ fs.Region) {
		if off == 0 { // the MBR, or the MBR and the GPT header
			t.SectorSize = max(int(n/2), 512)
		}
	})

	t.GPT = name == "gpt"
	for _, p := range parts {
		t.Types = append(t.Types, p.kind)
		t.PartitionsEnd = max(t.PartitionsEnd, p.off+p.len)
	}
	t.End = t.PartitionsEnd

	if err != nil || !t.GPT {
		return t, err
	}

	const alternateLBA = 32
	var header [gptHeaderBytes]byte
	sector := int64(t.SectorSize)
	err = r.ReadAt(header[:], sector)
	backup := min(le64(header[:], alternateLBA), uint64(size/sector-1))
	t.End = max(t.End, int64(backup+1)*sector)
	return t, err
}
