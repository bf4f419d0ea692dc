// Package importer reads external disks: NBD exports, raw files, block devices and the image
// formats that qemu-nbd supports. A Source provides a disk's content and reports its holes. Copy
// copies a Source with concurrent requests and skips holes and zeroes. Trim then discards the free
// space of the file systems on the copy. The caller provides the destination and cleans up after a
// partial copy. A Budget limits the memory of concurrent imports.
package importer
