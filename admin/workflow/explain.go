package workflow

import (
	"context"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// Explainer locates files in volumes, and explains ranges of volumes.
type Explainer interface {
	FilePlace(ctx context.Context, volume, path string) (api.FilePlace, error)
	Explain(ctx context.Context, name string, off, n int64) (api.Explanation, error)
}

// ExplainFile explains the range of a volume that a file spans, and removes the parts that belong
// to other files.
func ExplainFile(ctx context.Context, d Explainer, volume, path string) (api.Explanation, error) {
	f, err := d.FilePlace(ctx, volume, path)
	if err != nil {
		return api.Explanation{}, err
	}
	if len(f.Runs) == 0 {
		return api.Explanation{Volume: f.Volume, Notes: []string{fmt.Sprintf("%s, inode %d, %d bytes, has no blocks of its own", f.Path, f.Inode, f.Size)}}, nil
	}

	last := f.Runs[len(f.Runs)-1].Range
	e, err := d.Explain(ctx, volume, f.Runs[0].Range.Off, last.Off+last.Len-f.Runs[0].Range.Off)
	if err != nil {
		return e, err
	}

	e.Notes = append(e.Notes, fmt.Sprintf("%s: inode %d, %d bytes in %d pieces", f.Path, f.Inode, f.Size, len(f.Runs)))
	e.Parts = slices.DeleteFunc(e.Parts, func(p api.ExplainPart) bool { return p.Inode != f.Inode })
	if e.Changes != nil {
		e.Changes.Chunks = slices.DeleteFunc(e.Changes.Chunks, func(c api.ExplainChunk) bool { return !overlapsFile(f, c.Offset, c.Length) })
		e.Changes.Totals = nil // the totals include the other files between the extents
	}

	return e, nil
}

// overlapsFile reports whether a range touches the file.
func overlapsFile(f api.FilePlace, off, n int64) bool {
	return slices.ContainsFunc(f.Runs, func(r api.FileRun) bool { return off < r.Range.Off+r.Range.Len && r.Range.Off < off+n })
}
