package layout

import (
	"encoding/binary"
	"fmt"

	"github.com/weirstor/weir/classify/fs"
)

// mdMagic begins a superblock of the version 1 formats of Linux MD (include/uapi/linux/raid/md_p.h,
// struct mdp_superblock_1).
const mdMagic = 0xa92b4efc

// mdFeaturesKnown are the features that leave a member's data complete and in place: a bitmap and
// clustering. A member that is being rebuilt or reshaped, or has bad blocks, lacks some data.
const mdFeaturesKnown = 0x1 | 0x100

// array searches the data area of an MD array member that holds the data unstriped: RAID 1, or
// linear with one member. A striped member cannot be read on its own.
func (l *Layout) array(on *layer, label string, depth int) (bool, error) {
	size := on.size()
	for _, at := range []int64{4096, 0, (size/512 - 16) &^ 7 * 512} { // version 1.2, 1.1, 1.0
		if at < 0 || at+4096 > size {
			continue
		}

		var sb [256]byte
		if err := on.ReadAt(sb[:], at); err != nil {
			return false, wrap(err, "array superblock", label)
		}

		off, n, ok := parseMD(sb[:], at, size)
		if !ok {
			continue
		}

		l.report(on, at, 4096, fs.GroupDesc)
		before, first := len(l.names), len(l.Systems)
		err := l.probe(on.within([]segment{{0, n, off}}), join(label, fmt.Sprintf("md member %d", binary.LittleEndian.Uint32(sb[160:]))), depth+1)

		for i := first; i < len(l.Systems); i++ {
			l.Systems[i].Mirrored = true
		}

		l.prefix("md", before)
		return true, err
	}

	return false, nil
}

// parseMD returns the byte range of a member's data. ok is false unless the superblock is valid and
// the data is complete and unstriped.
func parseMD(sb []byte, at, size int64) (off, n int64, ok bool) {
	le := binary.LittleEndian
	if le.Uint32(sb) != mdMagic || le.Uint32(sb[4:]) != 1 || le.Uint64(sb[144:])*512 != uint64(at) {
		return 0, 0, false
	}

	level, disks := int32(le.Uint32(sb[72:])), le.Uint32(sb[92:])
	if le.Uint32(sb[8:])&^mdFeaturesKnown != 0 || level != 1 && (level != -1 || disks != 1) {
		return 0, 0, false
	}

	dataOff, dataLen := le.Uint64(sb[128:]), le.Uint64(sb[136:])
	sectors := uint64(size / 512)
	if dataOff > sectors || dataLen > sectors-dataOff || dataLen == 0 {
		return 0, 0, false
	}
	return int64(dataOff) * 512, int64(dataLen) * 512, true
}

// trailingMD looks for an MD superblock of version 1.0 or 0.90 behind the first used bytes of a
// device. These versions leave the data at the start of the member, where it looks like a whole
// file system even if it is striped. mirror reports that the member has all the data.
func trailingMD(on *layer, used int64) (member, mirror bool, err error) {
	le, size := binary.LittleEndian, on.size()
	for version, at := range []int64{size&^(64<<10-1) - 64<<10, (size/512 - 16) &^ 7 * 512} {
		if at < used {
			continue
		}

		var sb [256]byte
		if err := on.ReadAt(sb[:], at); err != nil {
			return false, false, err
		}

		switch {
		case le.Uint32(sb[:]) != mdMagic || le.Uint32(sb[4:]) != uint32(version):
		case version == 0:
			return true, le.Uint32(sb[28:]) == 1, nil // the level in struct mdp_superblock_s
		default:
			off, _, ok := parseMD(sb[:], at, size)
			return true, ok && off == 0, nil
		}
	}

	return false, false, nil
}
