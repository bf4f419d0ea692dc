package diskimage

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/weirstor/weir/target/shell"
)

// Sector is the number of bytes that Of needs from the start and from the end of a file.
const Sector = 512

// Kind classifies formats by how they can be read.
type Kind int

// Kinds of formats.
const (
	Image   Kind = iota // readable by qemu-nbd
	Archive             // contains the disk in compressed or archived form
	Foreign             // must be converted by another program
)

// Format describes a file format that holds a disk.
type Format struct {
	Name  string // human-readable name
	Kind  Kind
	QEMU  string // QEMU's name for the format, if Kind is Image
	Plain string // command that converts the file to a raw disk; PATH and OUT stand for the file names
}

// Names of archives.
const (
	XZ    = "an xz archive"
	Gzip  = "a gzip archive"
	Zstd  = "a zstd archive"
	Bzip2 = "a bzip2 archive"
	Zip   = "a zip archive"
	Tar   = "a tar archive"
)

const convert = "qemu-img convert -O raw PATH OUT"

// seSparse is the signature of an ESXi snapshot delta. Before ESXi 6.5 the signature was COWD.
const seSparse = "\xbe\xba\xfe\xca\x00\x00\x00\x00"

// formats lists the signatures and their offsets. The first match wins. A negative offset counts
// from the end of the file.
var formats = []struct {
	off   int
	magic string
	Format
}{
	{0, "QFI\xfb\x00\x00\x00\x01", Format{"a qcow image", Image, "qcow", convert}},
	{0, "QFI\xfb", Format{"a qcow2 image", Image, "qcow2", convert}},
	{0, "QED\x00", Format{"a QED image", Image, "qed", convert}},
	{0, "KDMV", Format{"a VMDK image", Image, "vmdk", convert}},
	{0, "# Disk DescriptorFile", Format{"a VMDK image", Image, "vmdk", convert}},
	{0, "COWD", Format{"a VMDK image", Image, "vmdk", convert}},
	{0, seSparse, Format{"a VMDK image", Image, "vmdk", convert}},
	{0, "vhdxfile", Format{"a VHDX image", Image, "vhdx", convert}},
	{0, "conectix", Format{"a VHD image", Image, "vpc", convert}},
	{-512, "conectix", Format{"a VHD image", Image, "vpc", convert}},
	{-511, "conectix", Format{"a VHD image", Image, "vpc", convert}}, // Virtual PC before 2004
	{64, "\x7f\x10\xda\xbe", Format{"a VDI image", Image, "vdi", convert}},
	{0, "WithoutFreeSpace", Format{"a Parallels image", Image, "parallels", convert}},
	{0, "WithouFreSpacExt", Format{"a Parallels image", Image, "parallels", convert}},
	{-512, "koly\x00\x00\x00\x04", Format{"a DMG image", Image, "dmg", convert}},
	{0, "Bochs Virtual HD Image", Format{"a Bochs image", Image, "bochs", convert}},
	{0, "#!/bin/sh\n#V2.0 Format\nmodprobe cloop", Format{"a cloop image", Image, "cloop", convert}},

	{0, "\xfd7zXZ\x00", Format{XZ, Archive, "", "xz -dc PATH > OUT"}},
	{0, "\x1f\x8b\x08", Format{Gzip, Archive, "", "gzip -dc PATH > OUT"}},
	{0, "\x28\xb5\x2f\xfd", Format{Zstd, Archive, "", "zstd -dc PATH > OUT"}},
	{0, "\x50\x2a\x4d\x18", Format{Zstd, Archive, "", "zstd -dc PATH > OUT"}}, // pzstd starts with a skippable frame
	{0, "BZh", Format{Bzip2, Archive, "", "bzip2 -dc PATH > OUT"}},
	{0, "PK\x03\x04", Format{Zip, Archive, "", "unzip PATH"}},
	{257, "ustar", Format{Tar, Archive, "", "tar -xf PATH"}},
	{0, "7z\xbc\xaf\x27\x1c", Format{"a 7-Zip archive", Foreign, "", "7z x PATH"}},
	{0, "\x04\x22\x4d\x18", Format{"an LZ4 archive", Foreign, "", "lz4 -dc PATH > OUT"}},
	{0, "\x89LZO\x00\r\n", Format{"an lzop archive", Foreign, "", "lzop -dc PATH > OUT"}},
	{0, "LZIP\x01", Format{"an lzip archive", Foreign, "", "lzip -dc PATH > OUT"}},
	{0, "PK\x07\x08", Format{"a zip archive in several files", Foreign, "", "7z x PATH"}},
	{0, "Rar!\x1a\x07", Format{"a RAR archive", Foreign, "", "unrar x PATH"}},
	{0, "\x02\x21\x4c\x18", Format{"an LZ4 archive", Foreign, "", "lz4 -dc PATH > OUT"}}, // the legacy format
	{0, "\x5d\x00\x00", Format{"an LZMA archive", Foreign, "", "xz -dc --format=lzma PATH > OUT"}},
	{0, "\x1f\x9d\x90", Format{"an archive of compress (.Z)", Foreign, "", "gzip -dc PATH > OUT"}},
	{0, "!<arch>\n", Format{"an ar archive", Foreign, "", "ar x PATH"}},
	{0, "xar!\x00\x1c", Format{"a xar archive", Foreign, "", "bsdtar -xf PATH"}},
	{0, "MSCF\x00\x00\x00\x00", Format{"a cabinet archive", Foreign, "", "bsdtar -xf PATH"}},
	{0, "Salted__", Format{"a file encrypted with OpenSSL", Foreign, "", "openssl enc -d -CIPHER -in PATH -out OUT"}},
	{0, "age-encryption.org/", Format{"a file encrypted with age", Foreign, "", "age -d -o OUT PATH"}},
	{0, "-----BEGIN PGP MESSAGE", Format{"a file encrypted with OpenPGP", Foreign, "", "gpg -o OUT -d PATH"}},

	{0, "EVF\x09\x0d\x0a\xff\x00", Format{"an EnCase image (E01)", Foreign, "", "ewfexport -u -f raw -t OUT PATH"}},
	{0, "EVF2\x0d\x0a\x81\x00", Format{"an EnCase image (Ex01)", Foreign, "", "ewfexport -u -f raw -t OUT PATH"}},
	{0, "VMA\x00", Format{"a backup of Proxmox (VMA)", Foreign, "", "vma extract PATH DIRECTORY"}},
	{0, "partclone-image", Format{"an image of Partclone or Clonezilla", Foreign, "", "partclone.restore -C -s PATH -O OUT"}},
	{0, "\x00ntfsclone-image", Format{"an image of ntfsclone", Foreign, "", "ntfsclone --restore-image --output OUT PATH"}},
	{0, "\x3a\xff\x26\xed", Format{"a sparse image of Android", Foreign, "", "simg2img PATH OUT"}},
	{0, "<?xml ", Format{"a text in XML, such as the OVF that names the disks of a machine", Foreign, "", "qemu-img convert -O raw DISK OUT"}},
	{0, "sprs\x00\x00\x00\x03", Format{"a sparse image of macOS", Foreign, "", "hdiutil convert PATH -format UDTO -o OUT"}},
	{0, "encrcdsa", Format{"an encrypted image of macOS", Foreign, "", "hdiutil convert PATH -format UDTO -o OUT"}},
	{0, "MSWIM\x00\x00\x00", Format{"a Windows image (WIM)", Foreign, "", "wimlib-imagex apply PATH 1 VOLUME"}},
}

// blockOfBzip2 is the block signature that follows the compression level. "BZh" alone is too short
// to identify bzip2.
var blockOfBzip2 = []byte("1AY&SY")

// Of detects the format of a file from its first and last sectors, each padded with zeroes. It
// returns nil if the file may be a raw disk.
func Of(head, tail []byte) *Format {
	for i := range formats {
		f := &formats[i]
		at := head
		off := f.off
		if off < 0 {
			at, off = tail, Sector+off
		}
		if !bytes.HasPrefix(at[off:], []byte(f.magic)) {
			continue
		}
		if f.magic == "BZh" && !bytes.HasPrefix(at[4:], blockOfBzip2) {
			continue
		}
		return &f.Format
	}

	return byStructure(head)
}

// Command returns the shell command that converts the file at path to a raw disk.
func (f *Format) Command(path string) string {
	out := strings.TrimSuffix(path, ".img") + ".raw"
	return strings.NewReplacer("PATH", shell.Word(path), "OUT", shell.Word(out)).Replace(f.Plain)
}

// Names returns QEMU's names for the formats that qemu-nbd can read, including "raw".
func Names() []string {
	out := []string{"raw"}
	for _, f := range formats {
		if f.Kind == Image && !slices.Contains(out, f.QEMU) {
			out = append(out, f.QEMU)
		}
	}
	return out
}

// Descriptor returns the byte offset of the descriptor that is embedded in a VMDK. ok is false if
// the file is itself a text descriptor. An extent of a multi-file disk has no descriptor: the
// offset is 0, or the data there is all zeroes.
func Descriptor(head []byte) (off int64, ok bool) {
	const sectorsMax = 1 << 50
	if bytes.HasPrefix(head, []byte("COWD")) || bytes.HasPrefix(head, []byte(seSparse)) {
		return 0, true
	}
	return int64(binary.LittleEndian.Uint64(head[28:])%sectorsMax) * Sector, bytes.HasPrefix(head, []byte("KDMV"))
}
