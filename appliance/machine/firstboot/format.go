package firstboot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
)

const (
	// tailBytes at the end of a data disk do not belong to its file system. The first of them are halfMark while it is made.
	tailBytes = 1 << 20
	halfMark  = "weir: this disk was being formatted, and holds nothing yet\n"
)

// format makes the file system of the data disk. What is cut off by a loss of power is known by the mark at the end of the disk,
// and can be done again: a file system with the label is one that was finished. On stable storage on return.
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
	if err := mark(f, at, halfMark); err != nil {
		return err
	}
	if err := m.Run(ctx, "mkfs.ext4", "-q", "-F", "-L", dataLabel, "-m", "1", dev, fmt.Sprintf("%dk", at>>10)); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	return mark(f, at, string(make([]byte, len(halfMark))))
}

// mark writes text at a place of a disk; on stable storage on return.
func mark(f *os.File, at int64, text string) error {
	_, err := f.WriteAt([]byte(text), at)
	return errors.Join(err, f.Sync())
}

// half says whether the formatting of a disk was cut off. A mark inside a file system is content of one of its files: early
// versions gave the whole disk to it.
func half(dev string) bool {
	f, err := os.Open(dev)
	if err != nil {
		return false
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil || size < diskBytesMin {
		return false
	}
	b := make([]byte, len(halfMark))
	if _, err = f.ReadAt(b, size-tailBytes); err != nil || !bytes.Equal(b, []byte(halfMark)) {
		return false
	}
	return extBytes(f) <= uint64(size-tailBytes)
}
