package importer

import (
	"fmt"
	"regexp"
)

var (
	// archiveName matches the names of archives. Brotli has no signature, and a damaged download
	// may have lost its own.
	archiveName = regexp.MustCompile(`(?i)\.(br|gz|tgz|xz|txz|zst|bz2|lz4|lzma|zip|7z|tar|ova)$`)
	// imageName matches the names of the image formats, all of which have a signature.
	imageName = regexp.MustCompile(`(?i)\.(qcow2?|qed|vdi|vhdx?|vmdk)$`)
	// flatName matches VMware's names for raw extents.
	flatName = regexp.MustCompile(`(?i)-flat\.vmdk$`)
)

// checkRawName returns ErrSource if the name of a file without a signature says that the file is
// not a raw disk.
func checkRawName(name string) error {
	switch {
	case archiveName.MatchString(name):
		return fmt.Errorf("%w: %s is named like an archive, but is damaged or in a format that Weir does not read; "+
			"unpack it first (Brotli: brotli -d), or give --format raw if it is a raw disk", ErrSource, name)
	case imageName.MatchString(name) && !flatName.MatchString(name):
		return fmt.Errorf("%w: %s is named like a disk image, but lacks the signature of one, so it is probably damaged or incomplete; "+
			"copy or download it again, or give --format raw with the unpacked file if it is a raw disk", ErrSource, name)
	}
	return nil
}

// decompressedName returns the name of a compressed file's content.
func decompressedName(name string) string { return archiveName.ReplaceAllString(name, "") }
