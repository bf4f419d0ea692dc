// Package guest boots a Debian kernel under QEMU with a custom initramfs, and runs a script in it.
// This lets tests attach volumes with the kernel's NBD and iSCSI clients and the usual
// administration tools. The test machine needs neither the kernel modules nor hardware
// virtualization.
//
// The kernel and its modules come from the Debian package that linux-image-cloud-amd64 depends on,
// which is unpacked but not installed. The initramfs holds busybox, the modules, and copies of
// locally installed programs with their libraries. Both are cached in a directory whose name is
// derived from the package versions.
//
// In the guest, the machine that runs QEMU has the address 10.0.2.2. The script's output goes to
// the second serial port, because kernel messages would interleave with it on the first.
//
// [Disk] builds a partitioned disk image that boots the same kernel through GRUB, for tests that
// protect or recover a whole machine. [Server] is a small Debian with systemd, udev and its own
// initramfs, on the hardware of a physical server.
package guest
