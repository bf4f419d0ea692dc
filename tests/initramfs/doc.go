// Package initramfs tests the preparation of a server with the real initramfs-tools and dracut, in
// a chroot of a small Debian.
package initramfs
