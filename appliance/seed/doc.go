// Package seed lets disk images that were carried to a site stand in for data that would otherwise
// cross the link.
//
// A seed is an image and the table of its leaves. The image stays where it is, and is only read. A
// block of a seed is used only in place of the block at the same offset of a volume, so a search
// costs the same at any size, and needs no index in memory.
//
// A seed is only a hint. Whoever reads its blocks checks and stores them as if they had crossed the
// link. Nothing refers to a seed afterwards, so it may be wrong, change or disappear at any time.
// docs/dev/formats/lending.md specifies the files.
package seed
