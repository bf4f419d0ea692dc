package clone

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

func isDevice(name string) bool {
	st, err := os.Stat(name)
	return err == nil && st.Mode()&os.ModeDevice != 0 && st.Mode()&os.ModeCharDevice == 0
}

// Usable returns the reason why v.Place could not hold the volume if a clone were created now, or
// nil. A Size of 0 means that the size is not known yet. The check leaves nothing behind.
func (s *Set) Usable(v Volume) error {
	made, err := s.opt.FS.Create(v.Place)
	if err == nil {
		return errors.Join(made.Close(), removeFile(s.opt.FS, v.Place))
	}
	if !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%w: %w", ErrSpec, err)
	}

	data, err := files{fs: s.opt.FS}.openContent(&v)
	if err != nil {
		return err
	}

	size, err := data.Size()
	switch {
	case err != nil:
	case isDevice(v.Place):
		if size < v.Size {
			err = fmt.Errorf("%w: %s has %d bytes, the volume %d", ErrSpec, v.Place, size, v.Size)
		}
	case size > 0 && (v.Size > 0 && size > v.Size || !allHole(data)):
		err = fmt.Errorf("%w: the file %s already has content", ErrSpec, v.Place)
	}

	return errors.Join(err, data.Close())
}
