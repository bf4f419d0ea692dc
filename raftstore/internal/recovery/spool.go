package recovery

import (
	"context"
	"io"
	"log/slog"
	"os"

	"github.com/weirstor/weir/raftstore/manifest"
)

// spool keeps the parts of manifests that were read, because a running node may replace a manifest
// between its verification and its use in a rebuild. Manifests can take gigabytes, so the parts are
// kept in an unlinked file. A full disk must not stop a recovery, so a part that cannot be kept is
// read from the bucket again. A spool is not safe for concurrent use.
type spool struct {
	manifest.Bucket
	log    *slog.Logger
	file   *os.File
	failed bool // the file could not be created or written, and takes no more parts
	size   int64
	parts  map[string]*io.SectionReader
}

func newSpool(b manifest.Bucket, dir string, log *slog.Logger) *spool {
	file, err := os.CreateTemp(dir, "manifests-*.tmp")
	if err == nil {
		err = os.Remove(file.Name())
	}
	s := &spool{Bucket: b, log: log, file: file, parts: map[string]*io.SectionReader{}}
	if err != nil {
		s.fail(err)
	}
	return s
}

func (s *spool) fail(err error) {
	s.failed = true
	s.log.Warn("cannot keep a temporary copy of the manifests; the rebuild must be repeated if another node replaces one meanwhile", "err", err)
}

func (s *spool) Manifest(ctx context.Context, name string) ([]byte, error) {
	if part, found := s.parts[name]; found {
		content := make([]byte, part.Size())
		if _, err := part.ReadAt(content, 0); err == nil {
			return content, nil
		}
	}

	content, err := s.Bucket.Manifest(ctx, name)
	if err != nil || s.failed {
		return content, err
	}

	n, err := s.file.WriteAt(content, s.size)
	if err != nil {
		s.fail(err)
		return content, nil
	}

	s.parts[name] = io.NewSectionReader(s.file, s.size, int64(n))
	s.size += int64(n)
	return content, nil
}

func (s *spool) close() { _ = s.file.Close() }
