// Package vmtest runs a VM without an operating system, under libvirt or as a plain QEMU process,
// and writes to its disks as a guest would.
//
// The firmware only halts the processor, so the VM starts at once and costs no processor time. The
// test programs the emulated IDE controller through QEMU's qtest protocol. A write therefore takes
// the guest's path through QEMU, and reports the errors and delays that a guest would see.
package vmtest
