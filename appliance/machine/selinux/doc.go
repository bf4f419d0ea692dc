// Package selinux gives Weir's sockets the labels with which libvirt's standard policy lets QEMU
// use them.
package selinux
