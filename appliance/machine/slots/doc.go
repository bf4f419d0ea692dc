// Package slots knows which versions of the appliance lie on its boot partition and which one starts: an update is a new version
// beside the one that runs, is tried once, and counts when it has come up; what has not come up gives way to the version before.
//
//	version   a folder of the boot partition with a kernel, an initramfs, a root file system and what GRUB reads about them
//	current   the version that starts
//	next      the version that starts once, on trial; GRUB forgets it before it starts it
//	previous  the version to go back to
//
// These names are kept in boot.env, a file of 1,024 bytes that GRUB reads and writes (GRUB manual, "The GRUB environment block").
// It is overwritten in place: all that counts is in its first sector, which a disk writes whole or not at all. That happens
// only after all that it names was synced and read back.
//
// An update file is a tar archive whose first entry is the manifest weir-update.json; it may be attached as it is, as a disk.
package slots
