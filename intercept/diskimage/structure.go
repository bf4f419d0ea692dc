package diskimage

import (
	"bytes"
	"errors"
	"regexp"
	"slices"
	"strconv"
)

var (
	// descriptorStart matches a VMDK descriptor by its first setting, which may follow a byte order
	// mark, comments and empty lines.
	descriptorStart = regexp.MustCompile(`^\x{feff}?(\s*#.*\n)*\s*(# Disk DescriptorFile|version *= *[123]\s|CID *=|createType *=)`)
	extentLine      = regexp.MustCompile(`(?mi)^\s*(?:RW|RDONLY|NOACCESS)\s+(\S+)`)
	asciiCpio       = regexp.MustCompile(`^07070[127][[:xdigit:]]{70}`)
	markup          = regexp.MustCompile(`^\x{feff}?\s*<[?!A-Za-z]`)
)

// byStructure detects the formats that have no signature at a fixed position, or one that is too
// short to rely on.
func byStructure(head []byte) *Format {
	switch {
	case descriptorStart.Match(head):
		return &Format{"a VMDK image", Image, "vmdk", convert}
	case isOldTar(head):
		return &Format{Tar, Archive, "", "tar -xf PATH"}
	case asciiCpio.Match(head), isBinaryCpio(head):
		return &Format{"a cpio archive", Foreign, "", "cpio -id < PATH"}
	case le.Uint32(head)&^0xf == 0x184d2a50: // a skippable frame
		return &Format{Zstd, Archive, "", "zstd -dc PATH > OUT"}
	}
	return nil
}

// isOldTar recognizes a tar header in the V7 format by its checksum, which counts its own field as
// spaces.
func isOldTar(head []byte) bool {
	stated, err := strconv.ParseUint(string(bytes.Trim(head[148:156], " \x00")), 8, 32)
	sum := uint64(8 * ' ')
	for _, c := range slices.Concat(head[:148], head[156:Sector]) {
		sum += uint64(c)
	}
	return err == nil && stated == sum
}

// isBinaryCpio recognizes the default format of GNU cpio by its magic number and the length of the
// first name.
func isBinaryCpio(head []byte) bool {
	n := int(le.Uint16(head[20:]))
	return le.Uint16(head) == 0o070707 && n > 1 && bytes.IndexByte(head[26:], 0) == n-1
}

// IsText reports whether a file of size bytes that begins with head is a short text, such as a
// descriptor or an error page that was downloaded instead of the image. A file of whole sectors is
// not counted, because a raw disk can begin with any bytes.
func IsText(head []byte, size int64) bool {
	const textMax = 1 << 20
	if size > textMax || size%Sector == 0 {
		return false
	}
	head = head[:min(size, int64(len(head)))]
	if bytes.HasPrefix(head, []byte("\xff\xfe")) || bytes.HasPrefix(head, []byte("\xfe\xff")) { // UTF-16
		return true
	}
	binary := slices.ContainsFunc(head, func(c byte) bool { return c < ' ' && c != '\t' && c != '\n' && c != '\r' })
	return !binary && (bytes.ContainsAny(head, "\n{") || markup.Match(head))
}

// ExtentsSize returns the total size in bytes of the extents in a VMDK descriptor. QEMU silently
// skips the extents that it does not support, such as ZERO and RDONLY, which would move all later
// data to the wrong offset.
func ExtentsSize(descriptor []byte) (int64, error) {
	const sectorsMax = 1 << 50
	descriptor, _, _ = bytes.Cut(descriptor, []byte{0})
	var total uint64
	for _, m := range extentLine.FindAllSubmatch(descriptor, -1) {
		sectors, err := strconv.ParseUint(string(m[1]), 10, 50)
		if total += sectors; err != nil || total > sectorsMax {
			return 0, errors.New("the VMDK descriptor has an extent with an invalid size")
		}
	}
	return int64(total) * Sector, nil
}
