// Package diskimage detects the format of a file that holds a disk: a raw disk, a virtual machine
// image, an archive, or another program's backup. It examines only the content and ignores the file
// name.
package diskimage
