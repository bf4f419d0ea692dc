// Package slots manages the versions on the appliance's boot partition and selects the one to boot.
// An update is installed next to the running version and booted once, on trial. If it starts
// successfully, it becomes the current version. Otherwise the next boot returns to the old version.
//
//	version   a directory on the boot partition with a kernel, an initramfs, a root file system and a GRUB entry
//	current   the version that boots normally
//	next      the version that boots once, on trial; GRUB clears this variable before booting it
//	previous  the version to roll back to
//
// The variables are stored in boot.env, a file of 1,024 bytes that GRUB reads and writes (GRUB
// manual, "The GRUB environment block"). The file is overwritten in place. That is safe because all
// variables are in its first sector, which a disk writes atomically. A version is entered there
// only after its files have been synced and read back.
//
// An update file is a tar archive whose first entry is the manifest weir-update.json. It can be
// attached directly as a disk.
package slots
