package main

import (
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
)

func waitCommand() *cobra.Command {
	r := &remote{}
	var limit time.Duration
	c := &cobra.Command{
		Use: "wait VOLUME", Short: "Wait until what was written so far is committed and on every disk", Args: cobra.ExactArgs(1),
		RunE: calling(r, func(c *cobra.Command, d *client.Client, args []string) (api.WaitResult, error) {
			b := newBar(c.ErrOrStderr(), r.json)
			defer b.close()
			return d.Wait(c.Context(), args[0], limit, b.report)
		}, func(p *printer, w api.WaitResult) {
			where := "and on " + english.Plural(len(w.Disks), "disk", "")
			if len(w.Disks) == 0 {
				where = "(no disk follows the volume)"
			}
			p.line("%s: point %d is committed %s, after %.1f s", w.Volume, w.Point.End, where, w.Seconds)
		}),
	}
	r.flags(c)
	c.Flags().DurationVar(&limit, "timeout", 0, "give up after this time (default: never)")
	return c
}
