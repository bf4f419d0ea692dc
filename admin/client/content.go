package client

import (
	"context"
	"io"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// PointRanges tells which parts of [off, end of the volume) are not zero at a point, as far as one answer goes.
func (c *Client) PointRanges(ctx context.Context, group, point, volume string, off int64) (api.PointRanges, error) {
	return Do(ctx, c, calls.ListPointRanges, calls.ListPointRangesIn{Group: group, Point: point, Volume: volume, Part: calls.Part{Off: off}})
}

// PointContent streams n bytes of a volume at a point from off on. The caller closes the reader, which ends with
// io.ErrUnexpectedEOF when the daemon could not read on.
func (c *Client) PointContent(ctx context.Context, group, point, volume string, off, n int64) (io.ReadCloser, error) {
	r, _, err := Open(ctx, c, calls.ReadPoint, calls.ReadPointIn{Group: group, Point: point, Volume: volume, Part: calls.Part{Off: off, Len: n}})
	return r, err
}

// PointFiles lists a directory of a volume at a point; at most limit entries, 0 for as many as the server lists.
func (c *Client) PointFiles(ctx context.Context, group, point, volume, path string, limit int) (api.PointFiles, error) {
	return Do(ctx, c, calls.ListPointFiles, calls.ListPointFilesIn{Group: group, Point: point, Volume: volume, Path: path, Limit: limit})
}

// PointFile streams a file of a volume at a point. The caller closes the reader, which ends with io.ErrUnexpectedEOF when
// the daemon could not read on. size is that of the file in bytes, -1 when the daemon does not tell.
func (c *Client) PointFile(ctx context.Context, group, point, volume, path string) (content io.ReadCloser, size int64, err error) {
	return Open(ctx, c, calls.ReadPointFile, calls.ReadPointFileIn{Group: group, Point: point, Volume: volume, Path: path})
}

// FilePlace says where a file lies on a volume, or on VOLUME@POINT.
func (c *Client) FilePlace(ctx context.Context, volume, path string) (api.FilePlace, error) {
	return Do(ctx, c, calls.PlaceFile, calls.PlaceFileIn{Volume: volume, Path: path})
}

// Diff compares two points of a volume, given by name or end; to may be empty for the volume as it is now. At most limit
// files are listed, 0 for the daemon's default. report may be nil.
func (c *Client) Diff(ctx context.Context, volume, from, to string, limit int, report func(api.Progress)) (api.SnapshotDiff, error) {
	return Follow(ctx, c, calls.DiffVolume, calls.DiffVolumeIn{Volume: volume, From: from, To: to, Limit: limit}, report)
}
