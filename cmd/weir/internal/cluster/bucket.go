package cluster

import (
	"errors"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// bucketCommand shows what a provider does with its bucket.
func bucketCommand(r *cli.Remote) *cobra.Command {
	return cli.WithRemoteFlags(r, &cobra.Command{Use: "bucket", Short: "Show the bucket of the store packs, and how a provider gets on with it", Args: cobra.NoArgs,
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) (*api.Bucket, error) {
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

func showBucket(p *output.Printer, b *api.Bucket) {
	p.Row("bucket", b.Address)
	p.Row("objects", strconv.FormatUint(b.Objects, 10)+", "+output.USize(b.Bytes))
	p.Row("waiting", output.USize(b.WaitingBytes))
	if b.UntoldGroups > 0 {
		p.Row("untold", strconv.FormatUint(b.UntoldGroups, 10)+" groups have a newer point than what the bucket tells of")
	}
	p.Row("cache", output.USize(b.CacheBytes)+", "+strconv.FormatUint(b.CacheHits, 10)+" reads answered")
	p.Row("written", output.USize(b.WrittenBytes))
	p.Row("read", output.USize(b.ReadBytes))
	for _, c := range b.Calls {
		p.Row(c.Kind, strconv.FormatUint(c.Count, 10)+" calls, "+strconv.FormatUint(c.Errors, 10)+" failed")
	}
	if b.Error != "" {
		p.Row("fails", b.Error)
	}
}
