// Package doctor checks a computer before Weir runs on it, or when Weir is slow or misbehaves. It
// checks the kernel, resource limits, ports, clock, disk, certificates and permissions. Each
// finding has a description, a severity and a suggested action. The checks change nothing, apart
// from a temporary file that measures sync latency in the data directory and a temporary object
// that tests the bucket.
//
// For a packaged service, most checks run as its user and in its sandbox. They include libvirt, the
// images of the VMs, and the files and sockets that the service shares with QEMU, for which they
// start a paused, transient VM.
package doctor
