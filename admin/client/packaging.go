package client

import (
	"context"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Explain describes how [off, off+n) of a volume is classified, and what its newest point changed
// there; VOLUME@POINT asks for another point. n = 0 means to the end.
func (c *Client) Explain(ctx context.Context, name string, off, n int64) (api.Explanation, error) {
	return Do(ctx, c, calls.ExplainVolume, calls.ExplainVolumeIn{Volume: name, Part: calls.Part{Off: off, Len: n}})
}

// TopFiles lists the files of a volume that cause the most replication traffic. A limit of 0 means
// the daemon's default.
func (c *Client) TopFiles(ctx context.Context, volume string, limit int) (api.TopFiles, error) {
	return Do(ctx, c, calls.ListTopFiles, calls.ListTopFilesIn{Volume: volume, Limit: limit})
}

// Packaging returns how changes of a volume are packaged.
func (c *Client) Packaging(ctx context.Context, volume string) (api.Packaging, error) {
	return Do(ctx, c, calls.GetPackaging, calls.OfVolume{Volume: volume})
}

// SetPackaging sets how changes of a volume are packaged, from the next epoch on.
func (c *Client) SetPackaging(ctx context.Context, volume string, p api.Packaging) (api.Packaging, error) {
	return Do(ctx, c, calls.SetPackaging, calls.ToVolume[api.Packaging]{Volume: volume, Body: p})
}

// Decisions lists the latest encoding decisions for [off, off+n) of a volume. n = 0 means to the
// end.
func (c *Client) Decisions(ctx context.Context, volume string, off, n int64, limit int) ([]api.Decision, error) {
	v, err := Do(ctx, c, calls.ListDecisions, calls.ListDecisionsIn{
		Volume: volume,
		Limit:  limit,
		Part:   calls.Part{Off: off, Len: n},
	})
	return v.Items, err
}

// RecordTrace records the encoding decisions for a period, into a file of limited size on the
// gateway. report may be nil.
func (c *Client) RecordTrace(ctx context.Context, limit time.Duration, bytes int64, report func(api.Progress)) (api.TraceRecorded, error) {
	return Follow(ctx, c, calls.RecordTrace, calls.RecordTraceIn{For: limit, Bytes: bytes}, report)
}
