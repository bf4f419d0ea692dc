package client

import (
	"context"
	"io"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// PointRanges returns the non-zero ranges of a volume at a recovery point, from off onwards, up to
// the limit of one response.
func (c *Client) PointRanges(ctx context.Context, group, point, volume string, off int64) (api.PointRanges, error) {
	return Do(ctx, c, calls.ListPointRanges, calls.ListPointRangesIn{
		Group:  group,
		Point:  point,
		Volume: volume,
		Part:   calls.Part{Off: off},
	})
}

// PointContent streams n bytes of a volume at a recovery point, starting at off. The caller must
// close the reader. It returns io.ErrUnexpectedEOF if the daemon fails partway.
func (c *Client) PointContent(ctx context.Context, group, point, volume string, off, n int64) (io.ReadCloser, error) {
	r, _, err := Open(ctx, c, calls.ReadPoint, calls.ReadPointIn{
		Group:  group,
		Point:  point,
		Volume: volume,
		Part:   calls.Part{Off: off, Len: n},
	})
	return r, err
}

// PointContentWithState is like PointContent, but the stream ends with 16 more bytes: the share of
// the content in the volume's state hash. off must be the start of a block.
func (c *Client) PointContentWithState(ctx context.Context, group, point, volume string, off, n int64) (io.ReadCloser, error) {
	r, _, err := Open(ctx, c, calls.ReadPoint, calls.ReadPointIn{
		Group:     group,
		Point:     point,
		Volume:    volume,
		Part:      calls.Part{Off: off, Len: n},
		WithState: true,
	})
	return r, err
}

// PointFiles lists a directory of a volume at a point; at most limit entries, 0 for as many as the
// server lists.
func (c *Client) PointFiles(ctx context.Context, group, point, volume, path string, limit int) (api.PointFiles, error) {
	return Do(ctx, c, calls.ListPointFiles, calls.ListPointFilesIn{
		Group:  group,
		Point:  point,
		Volume: volume,
		Path:   path,
		Limit:  limit,
	})
}

// PointFile streams a file from a volume at a recovery point. The caller must close the reader. It
// returns io.ErrUnexpectedEOF if the daemon fails partway. size is the file's size in bytes, or -1
// if it is unknown.
func (c *Client) PointFile(ctx context.Context, group, point, volume, path string) (content io.ReadCloser, size int64, err error) {
	return Open(ctx, c, calls.ReadPointFile, calls.ReadPointFileIn{
		Group:  group,
		Point:  point,
		Volume: volume,
		Path:   path,
	})
}

// FilePlace returns the extents of a file on a volume, or on VOLUME@POINT.
func (c *Client) FilePlace(ctx context.Context, volume, path string) (api.FilePlace, error) {
	return Do(ctx, c, calls.PlaceFile, calls.PlaceFileIn{Volume: volume, Path: path})
}

// Diff compares two points of a volume, given by name or end; to may be empty for the volume as it
// is now. At most limit files are listed, 0 for the daemon's default. report may be nil.
func (c *Client) Diff(ctx context.Context, volume, from, to string, limit int, report func(api.Progress)) (api.SnapshotDiff, error) {
	return Follow(ctx, c, calls.DiffVolume, calls.DiffVolumeIn{
		Volume: volume,
		From:   from,
		To:     to,
		Limit:  limit,
	}, report)
}
