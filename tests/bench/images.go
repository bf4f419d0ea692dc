package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"

	"github.com/weirstor/weir/tests/harness"
)

// imageKind is a kind of content that is generated once.
type imageKind struct {
	name string
	make func(ctx context.Context, path string, size int64) error
}

var (
	programsImage = imageKind{"programs", makePrograms}
	randomImage   = imageKind{"random", makeRandom}
	imageKinds    = []imageKind{programsImage, randomImage}
)

// in returns the image's path in o.images, or in dir if o.images is empty. It creates the image if
// it does not exist.
func (k imageKind) in(ctx context.Context, o options, dir string) (string, error) {
	path := filepath.Join(cmp.Or(o.images, dir), fmt.Sprintf("%s-%d.raw", k.name, o.imageMiB))
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	if err := k.make(ctx, path+".new", o.imageMiB<<20); err != nil {
		return "", err
	}
	return path, os.Rename(path+".new", path)
}

func makeRandom(_ context.Context, path string, size int64) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	_, err = io.CopyN(f, rand.NewChaCha8([32]byte{}), size)
	return errors.Join(err, f.Sync(), f.Close())
}

// makePrograms creates an ext4 image and fills seven eighths of it with files from the local /usr.
func makePrograms(ctx context.Context, path string, size int64) (err error) {
	tree, left := path+".files", size/8*7
	defer func() { err = errors.Join(err, os.RemoveAll(tree)) }()

	err = filepath.WalkDir("/usr", func(name string, d fs.DirEntry, err error) error {
		if left < 1<<20 {
			return fs.SkipAll
		}
		if err != nil || !d.Type().IsRegular() {
			return ctx.Err()
		}

		b, err := os.ReadFile(name)
		if err != nil || int64(len(b)) > left {
			return nil // skip this file
		}

		left -= int64(len(b)+4095) &^ 4095
		to := filepath.Join(tree, name)
		return errors.Join(os.MkdirAll(filepath.Dir(to), 0o700), os.WriteFile(to, b, 0o600))
	})
	if err != nil {
		return err
	}
	if left >= 1<<20 {
		return fmt.Errorf("/usr lacks %d MiB to fill the image: give a lower -image-mib", left>>20)
	}

	_, err = harness.Run(ctx, "mke2fs", "-q", "-t", "ext4", "-b", "4096", "-d", tree, path, fmt.Sprint(size/4096))
	return err
}
