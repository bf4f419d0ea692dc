// Package vfstest provides Mem, an in-memory vfs.FS that simulates a loss of power or an error at
// any chosen operation. Its tests run the same cases on Mem and on vfs.OS, to check that the two
// behave alike.
package vfstest
