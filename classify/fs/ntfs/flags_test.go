package ntfs

import (
	"testing"

	"github.com/weirstor/weir/classify/fs"
)

// TestUnknownFlags sets each flag of an attribute. Only the sparse flag leaves the content readable
// as stored.
func TestUnknownFlags(t *testing.T) {
	for bit := uint16(1); bit != 0; bit <<= 1 {
		var ino fs.Inode
		stream{flags: bit}.describe(&ino)
		if (ino.Opaque == "") != (bit == 0x8000) {
			t.Errorf("flag %#x: %q", bit, ino.Opaque)
		}
	}
}
