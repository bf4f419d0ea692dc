// Package crc32c is the checksum of Weir's files and packs: CRC-32 with Castagnoli's polynomial, which processors compute in
// hardware. iSCSI (RFC 7143, section 13.1), ext4, XFS and VHDX use it too.
package crc32c
