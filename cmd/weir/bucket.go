package main

import (
	"errors"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
)

// bucketCommand shows what a provider does with its bucket.
func bucketCommand(r *remote) *cobra.Command {
	return remoteCommand(r, &cobra.Command{Use: "bucket", Short: "Show the bucket of the store packs, and how a provider gets on with it", Args: cobra.NoArgs,
		RunE: calling(r, func(c *cobra.Command, d *client.Client, _ []string) (*api.Bucket, error) {
			st, err := d.Status(c.Context())
			if err != nil {
				return nil, err
			}
			if st.Store == nil || st.Store.Bucket == nil {
				return nil, errors.New("this daemon keeps store packs on its own disk: it was started without a bucket (weir provider --s3 URL)")
			}
			return st.Store.Bucket, nil
		}, showBucket)})
}

func showBucket(p *printer, b *api.Bucket) {
	p.row("bucket", b.Address)
	p.row("objects", strconv.FormatUint(b.Objects, 10)+", "+usize(b.Bytes))
	p.row("waiting", usize(b.WaitingBytes))
	if b.UntoldGroups > 0 {
		p.row("untold", strconv.FormatUint(b.UntoldGroups, 10)+" groups have a newer point than what the bucket tells of")
	}
	p.row("cache", usize(b.CacheBytes)+", "+strconv.FormatUint(b.CacheHits, 10)+" reads answered")
	p.row("written", usize(b.WrittenBytes))
	p.row("read", usize(b.ReadBytes))
	for _, c := range b.Calls {
		p.row(c.Kind, strconv.FormatUint(c.Count, 10)+" calls, "+strconv.FormatUint(c.Errors, 10)+" failed")
	}
	if b.Error != "" {
		p.row("fails", b.Error)
	}
}
