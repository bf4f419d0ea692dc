// Package blockstat reads the kernel's counters of a block device, which take the place of a file's
// modification time. They count only the requests of this computer.
package blockstat
