package xfs

import (
	"fmt"

	"github.com/weirstor/weir/classify/fs"
)

// remoteHeader is the size of the header that version 5 puts before each piece of a link's target
// or an attribute's value (struct xfs_dsymlink_hdr, struct xfs_attr3_rmt_hdr).
const remoteHeader = 56

// Readlink implements fs.FileSystem. A target that does not fit into the inode has one header for
// each extent.
func (f *FileSystem) Readlink(link *fs.Inode) (string, error) {
	if link.Partial || link.Size == 0 || link.Size > fs.MaxLinkBytes {
		return "", fs.ErrDamaged
	}

	text := append([]byte(nil), link.Inline...)
	for _, r := range link.Runs {
		left := link.Size - int64(len(text))
		if left <= 0 {
			break
		}

		b := make([]byte, min(r.Len, remoteHeader+left))
		if err := f.r.ReadAt(b, r.Off); err != nil {
			return "", fmt.Errorf("xfs symbolic link %d: %w", link.Number, err)
		}

		b, ok := f.remotePayload(b, "XSLM", link.Number)
		if !ok {
			return "", fs.ErrDamaged
		}

		text = append(text, b...)
	}

	if int64(len(text)) < link.Size {
		return "", fs.ErrDamaged
	}
	return string(text[:link.Size]), nil
}

// remotePayload checks and removes the header of b, if the version has one. b must be longer than a
// header.
func (f *FileSystem) remotePayload(b []byte, magic string, owner uint64) (payload []byte, ok bool) {
	if !f.v5 {
		return b, true
	}
	return b[remoteHeader:], string(b[:4]) == magic && be64(b, 32) == owner
}
