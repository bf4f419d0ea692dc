// Package recording reads and writes recordings, from which the write path's classifier is trained.
// A recording holds every write to a volume that was empty at first, with its content, and the ends
// of the epochs. docs/dev/formats/recording.md specifies the file.
package recording
