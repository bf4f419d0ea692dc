package writeback

import (
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// FS returns the operating system's file system, with pacing for WriteAt on the files that
// OpenReadWrite opens. Packs are written that way.
func (p *Pacer) FS() vfs.FS {
	if p == nil {
		return vfs.Default
	}
	return pacedFS{vfs.Default, p}
}

type pacedFS struct {
	vfs.FS
	pacer *Pacer
}

func (s pacedFS) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := s.FS.OpenReadWrite(name, category, opts...)
	if err != nil {
		return nil, err
	}
	return pacedFile{f, s.pacer.Writer(f)}, nil
}

func (s pacedFS) Unwrap() vfs.FS { return s.FS }

type pacedFile struct {
	vfs.File
	writer io.WriterAt
}

func (f pacedFile) WriteAt(b []byte, off int64) (int, error) { return f.writer.WriteAt(b, off) }
