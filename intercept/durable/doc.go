// Package durable replaces files atomically: after a process crash or a loss of power, a file has
// either its old or its new content. All code in the module must replace files through this
// package, and tests/lint enforces that.
//
// Put is the core function. It works on any file system that implements FS, so that tests can make
// each operation fail. Replace, ReplaceWith and ReplaceJSON call Put on the operating system's file
// system. The files that they create are readable only by their owner, unless the caller passes
// another mode. Files has the same operations for the data directory of a gateway, which may be
// mirrored.
//
// The provider's store uses Pebble's file system interface, vfs.FS. WriteFile calls Put on such a
// file system, and the other functions in store.go go with it. Package durabletest simulates
// crashes of a vfs.FS.
//
// For files that are written in place, Reread ensures that a starting process reads the data on the
// disk and not stale pages from the page cache.
package durable
