// Package vfs defines the small set of file operations on which the write path is built. The same
// code can thus run on the operating system's file system (OS) and on an in-memory one
// (vfstest.Mem) that simulates a loss of power or an error at any chosen operation.
//
// The write path relies only on positioned reads and writes, fdatasync, and a directory sync that
// makes the creation, renaming and removal of files durable. docs/dev/formats/README.md lists the
// assumptions about the disk.
package vfs
