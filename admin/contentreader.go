package admin

import (
	"context"
	"io"
)

// NewContentReader returns a stream of the n bytes at off, which fails once ctx has ended. Each Read
// is one read of from, which does any reading ahead itself.
func NewContentReader(ctx context.Context, from FileContent, off, n int64) io.ReadCloser {
	return io.NopCloser(io.NewSectionReader(contentAt{ctx, from}, off, n))
}

// contentAt implements io.ReaderAt for ranges within the content.
type contentAt struct {
	ctx  context.Context
	from FileContent
}

func (c contentAt) ReadAt(p []byte, off int64) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	if err := c.from.ReadAt(p, off); err != nil {
		return 0, err
	}
	return len(p), nil
}
