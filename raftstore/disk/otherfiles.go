package disk

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	sectorBytes = 512
	headBytes   = 64 << 10 // of a file, that tell what it is
)

// otherMagics begin programs, databases and archives.
var otherMagics = []string{"\x7fELF", "SQLite format 3\x00", "PK\x03\x04", "%PDF-", "\x1f\x8b\x08", "\xfd7zXZ\x00", "\x28\xb5\x2f\xfd"}

// spareOtherFiles returns ErrPlace when the policy of a disk would replace a file that is no disk image.
func spareOtherFiles(s Spec) error {
	if s.Kind != Raw || s.Policy != Resync && s.Policy != Overwrite {
		return nil
	}
	info, err := os.Stat(s.Place)
	if err != nil || !info.Mode().IsRegular() || info.Size() == 0 || followed(s.Place) {
		return nil // opening it tells what is wrong, if anything is
	}
	f, err := os.Open(s.Place)
	if err != nil {
		return fmt.Errorf("open disk: %w", err)
	}
	head, err := io.ReadAll(io.LimitReader(f, headBytes))
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("read disk: %w", err)
	}
	if !mayBeImage(head, info.Size()) {
		return fmt.Errorf("%w: %s is no disk image, and is left as it is; remove it at the node, or list its folder in the node's setting disk_places",
			ErrPlace, s.Place)
	}
	return nil
}

// followed reports whether a point was ever written to a file. A sidecar alone does not say so: policy refuse leaves one
// beside whatever it has refused.
func followed(path string) bool {
	side, err := loadSidecar(vfs.Default, path+".weir")
	return err == nil && side != nil && (side.Phase != phaseConflict || side.From.Known)
}

// mayBeImage judges a file by its size and first bytes. It asks for no partition table or file system, which an encrypted disk
// does not show.
func mayBeImage(head []byte, size int64) bool {
	switch {
	case len(bytes.Trim(head, "\x00")) == 0:
		return true
	case size%sectorBytes != 0:
		return false
	case bytes.Count(head, head[:1]) == len(head): // wiped with a pattern
		return true
	}
	binary := slices.ContainsFunc(head, func(b byte) bool { return b < '\a' })
	tar := len(head) >= sectorBytes && string(head[257:262]) == "ustar"
	return binary && !tar && !slices.ContainsFunc(otherMagics, func(m string) bool { return bytes.HasPrefix(head, []byte(m)) })
}
