package clone

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/crc32c"
)

// A clone's description is stored twice: as plain JSON, and as a copy with a checksum. Each repairs
// the other.

func (f files) specCopy() string { return f.dir + "/" + f.id.String() + copySuffix }

// deleted names the file that marks a deletion in progress.
func (f files) deleted() string { return f.dir + "/" + f.id.String() + deletedSuffix }

// writeSpec stores the description durably. The clone exists from the moment that the first file
// does.
func (f files) writeSpec(spec *Spec) error {
	b, err := spec.encode()
	if err != nil {
		return err
	}
	if err := writeFile(f.fs, f.spec(), b); err != nil {
		return err
	}
	return writeFile(f.fs, f.specCopy(), withChecksum(b))
}

func withChecksum(b []byte) []byte {
	return binary.LittleEndian.AppendUint32(slices.Clip(b), crc32c.Sum(b))
}

// loadSpec reads the description, and repairs whichever of its two files is missing or damaged.
func (f files) loadSpec() (*Spec, error) {
	plain, err := readSmall(f.fs, f.spec())
	summed, _ := readSmall(f.fs, f.specCopy()) // an error counts as damage
	b, stale, content := plain, f.specCopy(), withChecksum(plain)
	if n := len(summed) - 4; n > 0 && bytes.Equal(summed, withChecksum(summed[:n])) {
		b, stale, content, err = summed[:n], f.spec(), summed[:n], nil
	}

	var spec *Spec
	switch {
	case errors.Is(err, fs.ErrNotExist):
		err = fmt.Errorf("%w: the file and its copy are missing; the clone's data is kept", ErrDamaged)
	case err == nil:
		spec, err = decodeSpec(b)
	}

	if err == nil && spec.ID != f.id {
		err = fmt.Errorf("%w: it belongs to clone %s", ErrDamaged, spec.ID)
	}
	if err != nil {
		return nil, fmt.Errorf("description %s: %w", f.spec(), err)
	}
	if !bytes.Equal(summed, withChecksum(plain)) {
		f.log.Warn("writing a missing or damaged file of a clone again", "clone", spec.Name, "file", stale, "err", writeFile(f.fs, stale, content))
	}
	return spec, nil
}

func readSmall(fsys vfs.FS, name string) ([]byte, error) {
	file, err := fsys.Open(name)
	if err != nil {
		return nil, err
	}

	size, err := file.Size()
	if err == nil && size > specBytesMax {
		err = fmt.Errorf("%w: %d bytes", ErrDamaged, size)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}

	b, err := readAll(file)
	return b, errors.Join(err, file.Close())
}

// abandoned reports whether the clone's files, which have the given names, were left by an
// interrupted deletion or creation. A missing description is not enough to conclude that, unless
// nothing was ever written to the clone.
func (f files) abandoned(names []string) bool {
	if slices.Contains(names, f.id.String()+deletedSuffix) {
		return true
	}

	return !slices.ContainsFunc(names, func(name string) bool {
		switch path := f.dir + "/" + name; {
		case strings.HasSuffix(name, mapSuffix), strings.HasSuffix(name, backupSuffix):
			_, r, err := readMap(f.fs, path)
			return err != nil || r.committed.count() > 0 || r.dirty.count() > 0 || len(r.sums)+len(r.zeroes) > 0
		case strings.HasSuffix(name, dataSuffix):
			data, err := f.fs.Open(path)
			if err != nil {
				return true
			}
			defer data.Close()
			return !allHole(data)
		}

		return !strings.HasSuffix(name, sumsSuffix)
	})
}

// remove removes all files of a clone from the directory. It first turns the description into the
// mark of a deletion, which needs no free space, so that a later start can finish the work.
func (f files) remove() error {
	if err := f.fs.Rename(f.spec(), f.deleted()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := f.fs.SyncDir(f.dir); err != nil {
		return err
	}

	names, err := f.fs.List(f.dir)
	for _, name := range names {
		if strings.HasPrefix(name, f.id.String()+".") && !strings.HasSuffix(name, deletedSuffix) {
			err = errors.Join(err, removeFile(f.fs, f.dir+"/"+name))
		}
	}

	if err != nil {
		return err
	}
	if err := f.fs.SyncDir(f.dir); err != nil {
		return err
	}
	if err := removeFile(f.fs, f.deleted()); err != nil {
		return err
	}
	return f.fs.SyncDir(f.dir)
}
