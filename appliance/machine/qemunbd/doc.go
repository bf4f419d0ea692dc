// Package qemunbd serves a disk image on a private Unix socket, with a qemu-nbd process that cannot
// outlive this one.
package qemunbd
