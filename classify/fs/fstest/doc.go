// Package fstest creates real file systems for tests. It uses each file system's own tools and,
// when run as root, the kernel's drivers.
package fstest
