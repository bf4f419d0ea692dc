// Package prepare adds files to a Linux server so that a copy of it boots on virtio devices, and
// finds its disks and network interfaces under their old names. The files are udev rules, a hook
// for the generator of the initramfs, and a systemd unit.
//
// The server must stay bootable, whenever this package is interrupted:
//
//   - No file of the server's own configuration is edited, and no added file runs Weir's program.
//   - The rules match only the hardware of a copy, and the hooks cannot fail the installation of a kernel.
//   - An initramfs is built under another name, and replaces the old one by a rename. Before that, it is synced, and checked to have
//     all drivers, programs and scripts of the old one. The original stays in /boot.
//   - Undo builds nothing. It renames the original back, unless the system has built a newer initramfs since.
//   - A copy depends on the rules, so nothing is changed in a copy.
package prepare
