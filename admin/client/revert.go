package client

import (
	"context"
	"net/url"
	"strconv"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// Revert makes volumes of a group what they were at a point. report may be nil.
func (c *Client) Revert(ctx context.Context, group string, in api.RevertRequest, report func(api.Progress)) (api.Revert, error) {
	q := url.Values{"volume": {in.Volume}, "all_volumes": {strconv.FormatBool(in.Volume == "")}, "point": {in.Point},
		"dry_run": {strconv.FormatBool(in.DryRun)}, "yes": {strconv.FormatBool(in.Yes)}}
	if !in.Time.IsZero() {
		q.Set("time", in.Time.Format(time.RFC3339Nano))
	}
	var out api.Revert
	err := c.long(ctx, root+"/groups/"+segment(group)+"/revert?"+q.Encode(), report, &out)
	return out, err
}
