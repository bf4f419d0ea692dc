// Package logwrites reads the log that the kernel's dm-log-writes target records for a block
// device. From the log, it builds the states that a disk with a volatile cache could have after a
// power loss at any point.
//
// # Log format
//
// All numbers are little-endian, and the sizes below are in bytes (Linux,
// Documentation/admin-guide/device-mapper/log-writes and drivers/md/dm-log-writes.c). The log
// starts with a one-sector header: magic 8 (0x6a736677736872), version 8 (1), number of entries 8,
// sector size 4. Each entry takes one sector: first sector 8, number of sectors 8, flags 8, length
// of the mark 8, and the mark. A write's data follows its entry; discards and marks have no data.
//
// # State after a power loss
//
// The target logs a write once it is durable. Writes that were complete when a flush was sent
// appear just before that flush, and a FUA write appears when it completes. So if power is lost at
// entry C, the disk has everything up to the last flush before C, and every FUA write before C.
// Each other write between that flush and C can be complete, partial or missing.
package logwrites
