// Package crc32c computes the checksum of Weir's files and packs: CRC-32 with the Castagnoli
// polynomial, which CPUs compute in hardware. iSCSI (RFC 7143, section 13.1), ext4, XFS and VHDX
// use it too.
package crc32c
