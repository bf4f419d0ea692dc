// Package truth measures the classification of changes against ground truth. On a mounted ext4, XFS
// or NTFS file system, it touches, renames, appends to, edits, rewrites, replaces and discards
// files, with one kind of operation per epoch. The file system's driver reports which blocks belong
// to those files. Changes in these blocks should get the operation's class, and all other changes
// are metadata. A Matrix counts the changed bytes by expected and actual class.
package truth
