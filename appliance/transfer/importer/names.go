package importer

import (
	"fmt"
	"regexp"

	"github.com/weirstor/weir/classify/fs/layout"
)

var (
	// archiveName matches the names of archives. Brotli has no signature, and a damaged download
	// may have lost its own.
	archiveName = regexp.MustCompile(`(?i)\.(br|gz|tgz|xz|txz|zst|bz2|lz4|lzma|zip|7z|tar|ova)$`)
	// imageName matches the names of the image formats, all of which have a signature.
	imageName = regexp.MustCompile(`(?i)\.(qcow2?|qed|vdi|vhdx?|vmdk)$`)
	// rawName matches the usual names of raw disks, and VMware's name for a raw extent.
	rawName = regexp.MustCompile(`(?i)(\.(raw|img|dd|iso)|-flat\.vmdk)$`)
)

// checkRaw returns ErrSource unless the name or the content of a file without a signature says that
// it is a raw disk. No list of other formats is complete, so the lack of a signature is no evidence.
func checkRaw(name string, src Source) error {
	switch {
	case rawName.MatchString(name):
		return nil
	case archiveName.MatchString(name):
		return fmt.Errorf("%w: %s is named like an archive, but is damaged or in a format that Weir does not read; "+
			"unpack it first (Brotli: brotli -d), or give --format raw if it is a raw disk", ErrSource, name)
	case imageName.MatchString(name):
		return fmt.Errorf("%w: %s is named like a disk image, but lacks the signature of one, so it is probably damaged or incomplete; "+
			"copy or download it again, or give --format raw with the unpacked file if it is a raw disk", ErrSource, name)
	}

	start, err := readStart(src)
	if err != nil {
		return err
	}

	found, err := layout.Survey(start, anySize)
	if err == nil && found.Name() == "" && !start.hasContentID() && !start.isFirmwareVolume() {
		return fmt.Errorf("%w: %s has no partition table or file system that Weir knows, and is not named like a raw disk; "+
			"if it is a backup or an image of another product, export the disk from it first, and if it is a raw disk, give --format raw",
			ErrSource, name)
	}
	return err
}

// checkComplete returns ErrSource if a disk ends before its last partition or, without a partition
// table, before its file system. A missing backup of a GPT is accepted, because images are often
// cut off after their last partition.
func checkComplete(name string, src Source) error {
	start, err := readStart(src)
	if err != nil {
		return err
	}

	table, err := layout.ReadTable(start, anySize)
	end := table.PartitionsEnd
	if err == nil && end == 0 {
		end, err = layout.SystemsEnd(start, anySize)
	}

	if err == nil && end > src.Size() {
		return fmt.Errorf("%w: %s has %d bytes, but its partitions or its file system need %d, so it is only a part of a disk; "+
			"copy or download the whole disk, or name its format, as in --format raw, to import it as it is", ErrSource, name, src.Size(), end)
	}
	return err
}

// anySize is larger than any disk. Package layout skips whatever does not fit into the given size.
const anySize = 1 << 56

// diskStartBytes covers the partition tables, and the headers of file systems and volume managers.
const diskStartBytes = 2 << 20

// diskStart is the start of a disk, followed by zeroes. A packed source cannot be read at random.
type diskStart []byte

func readStart(src Source) (diskStart, error) {
	start := make(diskStart, min(src.Size(), diskStartBytes))
	return start, src.ReadAt(start, 0)
}

// ReadAt implements fs.View.
func (d diskStart) ReadAt(p []byte, off int64) error {
	clear(p[copy(p, d[min(off, int64(len(d))):]):])
	return nil
}

func (d diskStart) hasContentID() bool {
	return len(d) >= layout.ContentIDBytes && layout.ContentID(d) != ""
}

// isFirmwareVolume reports whether this is the content of a flash chip, such as a store of UEFI
// variables. See EFI_FIRMWARE_VOLUME_HEADER in volume 3 of the UEFI Platform Initialization
// Specification.
func (d diskStart) isFirmwareVolume() bool {
	return len(d) >= 44 && string(d[40:44]) == "_FVH"
}

// decompressedName returns the name of a compressed file's content.
func decompressedName(name string) string { return archiveName.ReplaceAllString(name, "") }
