package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/weirstor/weir/admin/api"
)

// Failovers says of each group what a failover would start, or has.
func (c *Client) Failovers(ctx context.Context) ([]api.Failover, error) {
	var out api.FailoverList
	err := c.call(ctx, http.MethodGet, root+"/failovers", nil, &out)
	return out.Items, err
}

// Failover fences a group's gateway and makes its standby disks ready. report may be nil.
func (c *Client) Failover(ctx context.Context, in api.FailoverRequest, report func(api.Progress)) (api.Failover, error) {
	q := url.Values{"group": {in.Group}, "without": in.Without, "force": {strconv.FormatBool(in.Force)}, "skip_compare": {strconv.FormatBool(in.SkipCompare)}}
	for volume, place := range in.Disks {
		q.Add("disk", volume+"="+place)
	}
	var out api.Failover
	err := c.long(ctx, root+"/failovers?"+q.Encode(), report, &out)
	return out, err
}
