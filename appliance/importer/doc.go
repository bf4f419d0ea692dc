// Package importer reads the content of disks that lie elsewhere: behind an NBD URI, in a raw file or block device, or in an
// image that qemu-nbd knows. A Source says what it holds and where; Copy brings it over with several requests at a time and
// leaves out what is not there or zero; Trim makes holes of the free space of its file systems.
// Where the copy goes, and what becomes of half of one, is the caller's.
package importer
