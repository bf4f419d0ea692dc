// Package durable provides crash-safe file operations: atomic replacement of a file, and creation of directory entries
// that survive power loss. It works on a vfs.FS, so that tests can simulate a crash between any two operations.
package durable
