package layout

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/target"
)

// Limits for reading LVM2 structures. The label is in one of the first four sectors. With the
// default configuration, a metadata area is no larger than maxLVMText, and longer text is not read.
const (
	lvmLabelSectors = 4
	maxLVMText      = 4 << 20
	maxLVMTexts     = 4 * maxLVMText // total for all physical volumes
	maxLVMSegments  = 1 << 14
)

// LogicalVolume is the Kind of an Unreadable logical volume.
const LogicalVolume = "logical volume"

const notLinear = "it is not linear, or a part of it is on a disk that is not read"

// physical searches the logical volumes that are linear and lie entirely on this LVM2 physical
// volume. Source: LVM2, lib/format_text/layout.h (struct pv_header, mda_header, raw_locn) and
// lib/label/label.h.
func (l *Layout) physical(on *layer, label string, depth int) (bool, error) {
	pv, err := findPV(on)
	if err != nil || pv == nil {
		return false, wrap(err, "LVM label", label)
	}

	text, err := l.metadata(on, pv)
	if err != nil {
		return true, wrap(err, "LVM metadata", label)
	}

	before, first := len(l.names), len(l.Systems)
	vg := parseVG(text, pv.uuid)
	if l.replay {
		vg.doubt, err = pv.doubt(on, text)
		if err != nil {
			return true, wrap(err, "array superblock", label)
		}
	}

	for _, lv := range vg.volumes {
		if err := l.probeImage(l.newImage(vg, lv.name, label), vg.deviceOf(lv, on), lv.extents*vg.extent, depth+1); err != nil {
			return true, err
		}
	}

	for _, lv := range vg.split {
		if l.split == nil {
			vg.others = append(vg.others, lv.name)
		} else {
			l.addPart(vg, lv, on, label)
		}
	}

	for i := first; i < len(l.Systems) && len(vg.others) > 0; i++ {
		l.Systems[i].beside = true
	}

	for _, name := range vg.others {
		l.refuseImage(l.newImage(vg, name, label), notLinear)
	}

	for _, name := range vg.merging {
		l.refuseImage(l.newImage(vg, name, label), "an LVM snapshot is being merged into it")
	}

	for _, name := range vg.snapshots { // users know them by these names, although the metadata marks them as hidden
		l.addImage(l.newImage(vg, name, label))
	}

	l.prefix("lvm", before)
	return true, nil
}

// lvmPV is the parsed label of a physical volume.
type lvmPV struct {
	uuid string // 32 characters, without the dashes of the text form
	mdas []target.Range
	// checksum is stored with the text that readMDA has read last.
	checksum uint32
}

// lvmChecksumSeed starts LVM's CRC-32, which is inverted neither before nor after (lib/misc/crc.c).
const lvmChecksumSeed uint32 = 0xf597a6cf

// doubt explains why the metadata text may not describe the bytes of the device. It returns "" if
// there is no sign of that.
func (pv *lvmPV) doubt(on *layer, text []byte) (string, error) {
	if ^crc32.Update(^lvmChecksumSeed, crc32.IEEETable, text) != pv.checksum {
		return "the checksum of the LVM metadata is wrong", nil
	}
	member, mirror, err := trailingMD(on, 0)
	if member && !mirror {
		return "it is on a member of an MD array that is not a complete mirror", nil
	}
	return "", err
}

// findPV reads the label of a physical volume. It returns nil if there is none.
func findPV(on *layer) (*lvmPV, error) {
	var head [lvmLabelSectors * 512]byte
	if err := on.ReadAt(head[:], 0); err != nil {
		return nil, err
	}
	for i := range int64(lvmLabelSectors) {
		s := head[i*512 : (i+1)*512]
		if string(s[:8]) == "LABELONE" && string(s[24:32]) == "LVM2 001" && binary.LittleEndian.Uint64(s[8:]) == uint64(i) {
			return parsePV(s), nil
		}
	}
	return nil, nil
}

// parsePV parses the pv_header that a label sector points to: UUID, device size, data areas and
// metadata areas.
func parsePV(sector []byte) *lvmPV {
	at := int(binary.LittleEndian.Uint32(sector[20:]))
	if at < 32 || at+40 > len(sector) {
		return nil
	}

	pv := &lvmPV{uuid: string(sector[at : at+32])}
	at += 40
	for list := 0; list < 2 && at+16 <= len(sector); at += 16 {
		off, n := binary.LittleEndian.Uint64(sector[at:]), binary.LittleEndian.Uint64(sector[at+8:])
		switch {
		case off == 0:
			list++
		case list == 1 && off < 1<<62 && n < 1<<62:
			pv.mdas = append(pv.mdas, target.Range{Off: int64(off), Len: int64(n)})
		}
	}

	return pv
}

// metadata returns the text of the first metadata area that has any, and reports all areas as
// regions.
func (l *Layout) metadata(on *layer, pv *lvmPV) ([]byte, error) {
	l.report(on, 0, lvmLabelSectors*512, fs.GroupDesc)
	for _, a := range pv.mdas {
		l.report(on, a.Off, a.Len, fs.GroupDesc)
	}

	for _, a := range pv.mdas {
		if l.text > maxLVMTexts {
			return nil, nil
		}
		if text, err := pv.readMDA(on, a); err != nil || text != nil {
			l.text += int64(len(text))
			return text, err
		}
	}

	return nil, nil
}

// readMDA reads the newest text of a metadata area, which is a one-sector header followed by a ring
// buffer.
func (pv *lvmPV) readMDA(on *layer, area target.Range) ([]byte, error) {
	var h [512]byte
	if area.Len <= 512 || area.Off+area.Len > on.size() {
		return nil, nil
	}
	if err := on.ReadAt(h[:], area.Off); err != nil {
		return nil, err
	}
	if !bytes.Equal(h[4:20], []byte(" LVM2 x[5A%r0N*>")) {
		return nil, nil
	}

	off, n := binary.LittleEndian.Uint64(h[40:]), binary.LittleEndian.Uint64(h[48:])
	if off < 512 || off >= uint64(area.Len) || n == 0 || n > maxLVMText || n > uint64(area.Len)-512 {
		return nil, nil
	}

	pv.checksum = binary.LittleEndian.Uint32(h[56:])
	text := make([]byte, n)
	first := min(int64(n), area.Len-int64(off))
	if err := on.ReadAt(text[:first], area.Off+int64(off)); err != nil {
		return nil, err
	}
	return text, on.ReadAt(text[first:], area.Off+512)
}
