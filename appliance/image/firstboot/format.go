package firstboot

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
)

const (
	// tailBytes is the space at the end of a data disk that lies outside its file system. During
	// formatting, it starts with formattingMark.
	tailBytes      = 1 << 20
	formattingMark = "weir: this disk was being formatted, and holds nothing yet\n"
)

// format durably creates the data disk's file system. It marks the end of the disk until it has
// finished, so that a run interrupted by a power failure can be detected and repeated. A labelled
// file system without the mark is complete.
func (m *Machine) format(ctx context.Context, dev string) error {
	f, err := os.OpenFile(dev, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()

	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}

	at := size - tailBytes
	if err := mark(f, at, formattingMark); err != nil {
		return err
	}
	if err := m.Run(ctx, "mkfs.ext4", "-q", "-F", "-L", dataLabel, "-m", "1", dev, fmt.Sprintf("%dk", at>>10)); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	return mark(f, at, string(make([]byte, len(formattingMark))))
}

// mark writes text at the given offset of a disk and syncs it.
func mark(f *os.File, at int64, text string) error {
	_, err := f.WriteAt([]byte(text), at)
	if err != nil {
		return err
	}
	return f.Sync()
}

// isHalfFormatted reports whether the formatting of a disk was interrupted. It ignores a mark that
// lies inside the file system, where it is file content. That can happen on disks from early
// versions, whose file system fills the whole disk.
func isHalfFormatted(dev string) bool {
	f, err := os.Open(dev)
	if err != nil {
		return false
	}
	defer f.Close()

	size, err := f.Seek(0, io.SeekEnd)
	if err != nil || size < diskBytesMin {
		return false
	}

	b := make([]byte, len(formattingMark))
	if _, err = f.ReadAt(b, size-tailBytes); err != nil || !bytes.Equal(b, []byte(formattingMark)) {
		return false
	}
	return extBytes(f) <= uint64(size-tailBytes)
}
