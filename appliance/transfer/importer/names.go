package importer

import (
	"encoding/binary"
	"fmt"
	"math"
	"regexp"
	"slices"

	"github.com/weirstor/weir/classify/fs/layout"
	"github.com/weirstor/weir/intercept/diskimage"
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

	start := make(diskStart, min(src.Size(), diskStartBytes))
	if err := src.ReadAt(start, 0); err != nil {
		return err
	}

	found, err := layout.Survey(start, src.Size())
	if err != nil {
		return err
	}

	switch {
	case start.partitionsEnd() > src.Size():
		return fmt.Errorf("%w: the partitions in %s end beyond the file, so it is probably only a part of a disk; "+
			"import the whole disk, or give --format raw to import this file as it is", ErrSource, name)
	case found.Name() == "" && !start.hasContentID() && !start.isFirmwareVolume():
		return fmt.Errorf("%w: %s has no partition table or file system that Weir knows, and is not named like a raw disk; "+
			"if it is a backup or an image of another product, export the disk from it first, and if it is a raw disk, give --format raw",
			ErrSource, name)
	}
	return nil
}

// diskStartBytes covers the partition tables, and the headers of file systems and volume managers.
const diskStartBytes = 2 << 20

// diskStart is the start of a disk, followed by zeroes. A packed source cannot be read at random.
type diskStart []byte

// ReadAt implements fs.View.
func (d diskStart) ReadAt(p []byte, off int64) error {
	clear(p[copy(p, d[min(off, int64(len(d))):]):])
	return nil
}

// partitionsEnd returns the least size of a disk with this MBR, or 0 if there is no MBR. The
// protective MBR of a GPT covers the whole disk. Package layout skips partitions that do not fit.
func (d diskStart) partitionsEnd() (end int64) {
	if len(d) < diskimage.Sector || d[510] != 0x55 || d[511] != 0xaa {
		return 0
	}

	for entry := range slices.Chunk(d[446:510], 16) {
		first, sectors := binary.LittleEndian.Uint32(entry[8:]), binary.LittleEndian.Uint32(entry[12:])
		if entry[0]&0x7f != 0 { // boot code of a file system
			return 0
		}
		if entry[4] != 0 && sectors != math.MaxUint32 { // some tools write that for any size
			end = max(end, (int64(first)+int64(sectors))*diskimage.Sector)
		}
	}
	return end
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
