// Package ntfs reads NTFS file systems: the locations of $MFT, $Bitmap, $LogFile, $Secure and the
// directory indexes (regions.go), file records and their clusters (record.go, attribute.go), and
// directories (dir.go). It does not replay $LogFile, so changes that exist only there are not
// visible. Named streams do not count as a file's content.
//
// Source: the structures as documented by the Linux-NTFS project and as in Linux, fs/ntfs3/ntfs.h.
package ntfs
