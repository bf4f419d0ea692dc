package vfs

// Helpers for the tests in package vfs_test.
var (
	Must   = must
	Cached = cached
)
