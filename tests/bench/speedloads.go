package main

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/tests/harness"
)

// speedContent is a kind of load in the job "link-speed".
type speedContent struct {
	name string

	// with calls use with a load of about o.imageMiB.
	with func(ctx context.Context, o options, use func(recordedLoad) error) error
}

var (
	databaseContent  = speedContent{"Database", withDatabaseLoad}
	programsContent  = speedContent{"New programs", programsImage.withLoad}
	overwriteContent = speedContent{"Programs over old ones", withOverwriteLoad}
	shortCopyContent = speedContent{"A short copy", programsImage.withLoad}
	randomContent    = speedContent{"Random data", randomImage.withLoad}
)

// imageWriteBytes is the size of the writes that copy an image.
const imageWriteBytes = 1 << 20

// withLoad calls use with the writes that copy the image to an empty volume.
func (k imageKind) withLoad(ctx context.Context, o options, use func(recordedLoad) error) error {
	path, err := k.in(ctx, o, "")
	if err != nil {
		return err
	}
	return withMapped(path, func(image []byte) error {
		return use(recordedLoad{after: path, writes: imageWrites(image)})
	})
}

// imageWrites divides an image into writes, and leaves out those that have only zeroes.
func imageWrites(image []byte) (writes []recordedWrite) {
	zeroes := make([]byte, imageWriteBytes)
	for off := 0; off < len(image); off += imageWriteBytes {
		data := image[off:min(off+imageWriteBytes, len(image))]
		if !bytes.Equal(data, zeroes[:len(data)]) {
			writes = append(writes, recordedWrite{off: int64(off), length: int64(len(data)), data: data})
		}
	}
	return writes
}

// withDatabaseLoad calls use with the first o.imageMiB of the recorded database's writes.
func withDatabaseLoad(ctx context.Context, o options, use func(recordedLoad) error) error {
	recording, err := keptRecording(ctx, o)
	if err != nil {
		return err
	}

	return withMapped(recording, func(stream []byte) error {
		writes, err := parseRecording(stream)
		if err != nil {
			return err
		}

		return withTempDir("", func(dir string) error {
			before := filepath.Join(dir, "before.raw")
			if err := recordedImage.copyTo(ctx, o, before); err != nil {
				return err
			}
			return withLoad(ctx, before, firstWrites(writes, o.imageMiB<<20), use)
		})
	})
}

// withOverwriteLoad calls use with the writes that copy the second half of an image of programs over
// its first half.
func withOverwriteLoad(ctx context.Context, o options, use func(recordedLoad) error) error {
	half := o.imageMiB << 20
	o.imageMiB *= 2
	path, err := programsImage.in(ctx, o, "")
	if err != nil {
		return err
	}

	return withMapped(path, func(image []byte) error {
		return withLoad(ctx, "", imageWrites(image[:half]), func(first recordedLoad) error {
			return withLoad(ctx, first.after, imageWrites(image[half:]), use)
		})
	})
}

// withLoad calls use with the load that applies the writes to the image at the path before, or to
// an empty volume if that is "".
func withLoad(ctx context.Context, before string, writes []recordedWrite, use func(recordedLoad) error) error {
	return withTempDir("", func(dir string) error {
		load := recordedLoad{before: before, after: filepath.Join(dir, "after.raw"), writes: writes}
		if err := createImage(ctx, load.after, before, databaseVolumeBytes); err != nil {
			return err
		}
		if err := applyWrites(load.after, writes); err != nil {
			return err
		}
		return use(load)
	})
}

// createImage creates a sparse file of size bytes. It begins with the image at the path from, unless
// that is "".
func createImage(ctx context.Context, path, from string, size int64) error {
	if from == "" {
		return createSparse(path, size)
	}
	if _, err := harness.Run(ctx, "cp", "--sparse=always", from, path); err != nil {
		return err
	}
	return os.Truncate(path, size)
}

// keptRecording returns the path of a file with the NBD requests of the recorded database. The file
// stays in the directory of -images, so that all cases replay the same writes.
func keptRecording(ctx context.Context, o options) (string, error) {
	record := func(ctx context.Context, path string, _ int64) error {
		return withTempDir("", func(dir string) error {
			volume := filepath.Join(dir, "volume.raw")
			if err := recordedImage.copyTo(ctx, o, volume); err != nil {
				return err
			}

			stream, err := recordDatabase(ctx, recordedImage, volume)
			if err != nil {
				return err
			}

			writeErr := os.WriteFile(path, stream, 0o644)
			unmapErr := unix.Munmap(stream)
			return errors.Join(writeErr, unmapErr)
		})
	}

	o.imageMiB = recordedImage.size >> 20
	return imageKind{"requests", record}.in(ctx, o, "")
}

// firstWrites returns the longest prefix of writes that has at most limit bytes of data.
func firstWrites(writes []recordedWrite, limit int64) []recordedWrite {
	for i, w := range writes {
		limit -= int64(len(w.data))
		if limit < 0 {
			return writes[:i]
		}
	}
	return writes
}

// applyWrites applies the writes to the image at path, in their order.
func applyWrites(path string, writes []recordedWrite) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}

	for _, w := range writes {
		if w.data == nil {
			err = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, w.off, w.length)
		} else {
			_, err = f.WriteAt(w.data, w.off)
		}
		if err != nil {
			return errors.Join(err, f.Close())
		}
	}

	return f.Close()
}

// withMapped calls use with the content of the file at path, which is read into memory first.
func withMapped(path string, use func([]byte) error) (err error) {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()

	content, err := mapFile(f)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, unix.Munmap(content)) }()

	return use(content)
}
