package layout

import (
	"bytes"
	"fmt"
)

// contentIDs says where partition tables, volume managers and file systems keep their magic bytes
// and their unique IDs.
var contentIDs = []struct {
	kind, magic          string
	magicAt, idAt, idLen int
}{
	{"gpt", "EFI PART", 512, 512 + 56, 16},
	{"gpt", "EFI PART", 4096, 4096 + 56, 16},
	{"lvm", "LABELONE", 512, 512 + 32, 32},
	{"md", "\xfc\x4e\x2b\xa9", 4096, 4096 + 168, 16}, // the member's UUID in metadata 1.2
	{"luks", "LUKS\xba\xbe", 0, 168, 36},
	{"xfs", "XFSB", 0, 32, 16},
	{"btrfs", "_BHRfS_M", 65536 + 64, 65536 + 267, 16}, // the member's UUID
	{"ext", "\x53\xef", 1024 + 56, 1024 + 104, 16},
	{"mbr", "\x55\xaa", 510, 440, 4},
}

// ContentIDBytes is the number of bytes at the start of a disk that ContentID needs.
const ContentIDBytes = 68 << 10

// ContentID returns the ID in the start of a disk as KIND:HEX, or "" if it has none. A copy of the
// disk has the same ID.
func ContentID(start []byte) string {
	for _, s := range contentIDs {
		id := start[s.idAt:][:s.idLen]
		if bytes.HasPrefix(start[s.magicAt:], []byte(s.magic)) && len(bytes.Trim(id, "\x00")) > 0 {
			return fmt.Sprintf("%s:%x", s.kind, id)
		}
	}
	return ""
}
