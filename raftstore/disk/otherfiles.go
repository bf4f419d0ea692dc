package disk

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	sectorBytes = 512
	headBytes   = 64 << 10 // bytes read to determine a file's type
)

// otherMagics are the magic numbers of programs, databases and archives.
var otherMagics = []string{"\x7fELF", "SQLite format 3\x00", "PK\x03\x04", "%PDF-", "\x1f\x8b\x08", "\xfd7zXZ\x00", "\x28\xb5\x2f\xfd"}

// stateFileName matches the files that a node keeps next to a raw disk: the sidecar, its temporary
// file, and saved blocks. It ignores case and trailing dots and spaces, as some file systems do.
var stateFileName = regexp.MustCompile(`(?i)\.weir(\.tmp|-saved-[0-9t.]+)?[. ]*$`)

// refuseStateFile returns ErrPlace if path, or the file that it links to, has the name of another
// disk's state file. A file that already holds a point under such a name is a disk, and stays
// usable.
func refuseStateFile(path string) error {
	target, _ := filepath.EvalSymlinks(path) // "" if there is no such file
	if (stateFileName.MatchString(filepath.Clean(path)) || stateFileName.MatchString(target)) && !WasWritten(path) {
		return fmt.Errorf("%w: the name %s is reserved for the state file of a standby disk; choose a name that does not end in .weir", ErrPlace, path)
	}
	return nil
}

// refuseNonImage returns ErrPlace if the disk's policy would overwrite a file that is not a disk
// image.
func refuseNonImage(s Spec) error {
	if s.Kind != Raw || s.Policy != Resync && s.Policy != Overwrite {
		return nil
	}

	info, err := os.Stat(s.Place)
	if err != nil || !info.Mode().IsRegular() || info.Size() == 0 || WasWritten(s.Place) {
		return nil // opening the file reports any problem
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
		return fmt.Errorf("%w: %s is not a disk image, and was left unchanged; remove it at the node, or list its directory in the node's setting disk_places",
			ErrPlace, s.Place)
	}

	return nil
}

// WasWritten reports whether a point was ever written to a file. The mere presence of a sidecar
// does not prove that, because policy Refuse also leaves one next to a file that it rejects.
func WasWritten(path string) bool {
	side, err := loadSidecar(vfs.Default, path+".weir")
	return err == nil && side != nil && (side.Phase != phaseConflict || side.From.Known)
}

// mayBeImage guesses from a file's size and first bytes whether it is a disk image. It does not
// require a partition table or file system, because an encrypted disk has no visible one.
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
