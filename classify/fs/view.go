package fs

// View is the content of a volume, or of a part of one. A read beyond its size yields zeroes.
type View interface {
	// ReadAt fills p from byte offset off.
	ReadAt(p []byte, off int64) error
}

// Run is an extent of a file: the Len bytes at file offset File are stored at offset Off of the volume. Unwritten extents
// have no Run, because they read as zeroes regardless of the data on disk.
type Run struct{ File, Off, Len int64 }
