package recovery

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"

	"github.com/weirstor/weir/raftstore/manifest"
)

// spool keeps the parts of manifests that were read, because a running node may replace a manifest between its verification and its use
// in a rebuild. Manifests can take gigabytes, so the parts are kept in an unlinked file. A part that cannot be kept is read from the
// bucket again. A spool is not safe for concurrent use.
type spool struct {
	manifest.Bucket
	file  *os.File // nil if it could not be created; its methods then fail
	size  int64
	parts map[string]*io.SectionReader
}

func newSpool(b manifest.Bucket, dir string, log *slog.Logger) *spool {
	file, err := os.CreateTemp(dir, "manifests-*.tmp")
	if err == nil {
		err = os.Remove(file.Name())
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) { // a recovery from the bucket alone may have no directory yet
		log.Warn("cannot create a temporary file for the manifests", "err", err)
	}
	return &spool{Bucket: b, file: file, parts: map[string]*io.SectionReader{}}
}

func (s *spool) Manifest(ctx context.Context, name string) ([]byte, error) {
	if part, found := s.parts[name]; found {
		content := make([]byte, part.Size())
		if _, err := part.ReadAt(content, 0); err == nil {
			return content, nil
		}
	}
	content, err := s.Bucket.Manifest(ctx, name)
	if err != nil {
		return nil, err
	}
	if n, err := s.file.WriteAt(content, s.size); err == nil {
		s.parts[name] = io.NewSectionReader(s.file, s.size, int64(n))
		s.size += int64(n)
	}
	return content, nil
}

func (s *spool) close() { _ = s.file.Close() }
