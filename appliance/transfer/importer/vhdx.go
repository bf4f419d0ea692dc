package importer

import (
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept/diskimage"
)

// vhdxSource is a VHDX with sectors of 4096 bytes, which QEMU does not read.
type vhdxSource struct {
	file  opened
	image *diskimage.VHDX
}

func openVHDX(at section) (*vhdxSource, error) {
	f, err := at.open()
	if err != nil {
		return nil, err
	}
	image, err := diskimage.ReadVHDX(f)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &vhdxSource{f, image}, nil
}

func (s *vhdxSource) Size() int64 { return s.image.Size }

func (s *vhdxSource) Close() error { return s.file.Close() }

// rest returns how many of the n bytes at off lie in the block that contains off.
func (s *vhdxSource) rest(off, n int64) int64 { return min(n, s.image.Block-off%s.image.Block) }

func (s *vhdxSource) ReadAt(p []byte, off int64) error {
	for len(p) > 0 {
		n := s.rest(off, int64(len(p)))
		at, err := s.image.Offset(off)
		if clear(p[:n]); at != 0 {
			_, err = s.file.ReadAt(p[:n], at)
		}
		if err != nil {
			return fmt.Errorf("%w: the VHDX is damaged or truncated at offset %d of its disk: %w", ErrSource, off, err)
		}
		p, off = p[n:], off+n
	}

	return nil
}

func (s *vhdxSource) Extents(off, n int64) ([]Extent, error) {
	at, err := s.image.Offset(off)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSource, err)
	}
	return []Extent{{Len: s.rest(off, n), Zero: at == 0}}, nil
}
