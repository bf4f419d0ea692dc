package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/wire"
)

const packagedBytes = 1536 << 20 // size of the volume

// newWorkload is wire.New or wire.Night.
type newWorkload func(root, dir string) (*wire.Workload, error)

// stepFunc receives the difference that a step has made to an image. Its views are valid during the
// call.
type stepFunc func(step string, c codec.VolumeChange) error

// eachImageStep runs a workload on a new file system of the given kind in an image file, and calls
// f after each step.
func eachImageStep(ctx context.Context, kind string, workload newWorkload, f stepFunc) (err error) {
	dir, err := os.MkdirTemp("", "weir-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	path, mnt := filepath.Join(dir, "image"), filepath.Join(dir, "mnt")
	if err := errors.Join(os.Chmod(dir, 0o755), os.Mkdir(mnt, 0o755), os.WriteFile(path, nil, 0o600), os.Truncate(path, packagedBytes)); err != nil {
		return err
	}
	if _, err := harness.Run(ctx, "mkfs."+kind, "-q", path); err != nil {
		return err
	}
	if _, err := harness.Run(ctx, "mount", "-t", kind, "-o", "loop,noatime", path, mnt); err != nil {
		return err
	}
	defer func() {
		_, unmount := harness.Run(context.WithoutCancel(ctx), "umount", mnt)
		err = errors.Join(err, unmount)
	}()

	root, err := harness.Root()
	if err != nil {
		return err
	}

	w, err := workload(root, mnt)
	if err != nil {
		return err
	}
	if err := w.Prepare(ctx); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, w.Stop(context.WithoutCancel(ctx))) }()
	return runImageSteps(ctx, w, path, f)
}

func runImageSteps(ctx context.Context, w *wire.Workload, path string, f stepFunc) error {
	steps, err := w.Steps(ctx)
	if err != nil {
		return err
	}
	if err := snapshotImage(ctx, w, path, path+".old"); err != nil {
		return err
	}

	for _, step := range steps {
		if err := w.Run(ctx, step); err != nil {
			return err
		}
		if err := snapshotImage(ctx, w, path, path+".new"); err != nil {
			return err
		}
		if err := compareImages(path, step, f); err != nil {
			return fmt.Errorf("%s: %w", step, err)
		}
		if err := os.Rename(path+".new", path+".old"); err != nil {
			return err
		}
	}

	return nil
}

// snapshotImage syncs the file system and copies its image.
func snapshotImage(ctx context.Context, w *wire.Workload, path, to string) error {
	if _, err := harness.Run(ctx, "sync", "-f", w.Dir); err != nil {
		return err
	}
	_, err := harness.Run(ctx, "cp", "--sparse=always", path, to)
	return err
}

// compareImages calls f with the difference between the two copies of the image at path.
func compareImages(path, step string, f stepFunc) error {
	old, err := os.Open(path + ".old")
	if err != nil {
		return err
	}
	defer func() { _ = old.Close() }() // read only

	now, err := os.Open(path + ".new")
	if err != nil {
		return err
	}
	defer func() { _ = now.Close() }()

	known, err := classify.ReadMap(imageView{now}, packagedBytes)
	if err != nil {
		return err
	}

	c := codec.VolumeChange{
		Volume: ident.VolumeID{UUID: ident.UUID{1}},
		Size:   packagedBytes,
		Old:    imageView{old},
		New:    imageView{now},
		Map:    known,
	}

	if c.Extents, err = differing(imageView{old}, imageView{now}); err != nil {
		return err
	}
	return f(step, c)
}

// changedBytes returns the total size of the blocks that differ.
func changedBytes(c codec.VolumeChange) (n int64) {
	for _, x := range c.Extents {
		n += x.Len
	}
	return n
}

// imageView adapts an image file to codec.View.
type imageView struct{ f *os.File }

// ReadAt implements codec.View. Bytes beyond the end of the file read as zeroes.
func (v imageView) ReadAt(p []byte, off int64) error {
	n, err := v.f.ReadAt(p, off)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	clear(p[n:])
	return nil
}

// DataFrom implements codec.Sparse.
func (v imageView) DataFrom(off, end int64) int64 {
	at, err := v.f.Seek(off, unix.SEEK_DATA)
	switch {
	case errors.Is(err, unix.ENXIO):
		return end
	case err != nil:
		return off
	}
	return min(at, end)
}

// differing lists the 4 KiB blocks that differ.
func differing(old, now codec.Sparse) (xs []codec.Extent, err error) {
	const block, window = 4096, 1 << 20
	a, b := make([]byte, window), make([]byte, window)
	for off := int64(0); off < packagedBytes; off += window {
		if end := off + window; old.DataFrom(off, end) == end && now.DataFrom(off, end) == end {
			continue
		}
		if err := errors.Join(old.ReadAt(a, off), now.ReadAt(b, off)); err != nil {
			return nil, err
		}
		if bytes.Equal(a, b) {
			continue
		}

		for at := 0; at < window; at += block {
			if !bytes.Equal(a[at:at+block], b[at:at+block]) {
				xs = append(xs, codec.Extent{Off: off + int64(at), Len: block})
			}
		}
	}

	return xs, nil
}
