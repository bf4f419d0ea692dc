package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
)

// waitsAtOnce bounds the calls of one weir wait, below what the daemon takes from one caller.
const waitsAtOnce = 16

func waitCommand() *cobra.Command {
	r := &remote{}
	var limit time.Duration
	var all bool
	one := calling(r, func(c *cobra.Command, d *client.Client, args []string) (api.WaitResult, error) {
		volume, err := volumeID(c.Context(), d, args[0])
		if err != nil {
			return api.WaitResult{}, err
		}
		b := newBar(c.ErrOrStderr(), r.json)
		defer b.close()
		return waitForOne(c.Context(), d, volume, limit, b.report)
	}, showWaited)
	many := calling(r, func(c *cobra.Command, d *client.Client, _ []string) ([]api.WaitResult, error) {
		volumes, err := awaitedVolumes(c, d)
		if err != nil {
			return nil, err
		}
		b := newBar(c.ErrOrStderr(), r.json)
		defer b.close()
		return waitForAll(c.Context(), d, volumes, limit, b)
	}, func(p *printer, list []api.WaitResult) {
		for _, w := range list {
			showWaited(p, w)
		}
	})
	c := &cobra.Command{
		Use: "wait VOLUME | wait --group GROUP | wait --all", Short: "Wait until what was written so far is committed and on every disk", Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			switch group := c.Flags().Changed("group"); {
			case len(args) == 1 && !all && !group:
				return one(c, args)
			case len(args) == 0 && all != group:
				return many(c, args)
			}
			return api.Advise(fmt.Errorf("%w: give one of VOLUME, --group and --all", errUsage), "usage: %s", c.UseLine())
		},
	}
	r.flags(c)
	c.Flags().DurationVar(&limit, "timeout", 0, "give up after this time (default: never)")
	c.Flags().String("group", "", "wait for all volumes of this `GROUP`")
	c.Flags().BoolVar(&all, "all", false, "wait for all volumes, but for those of groups that were cut over")
	return c
}

// awaitedVolumes returns the volumes of --group, or of --all. A group that is not open is an error: nothing is known of its writes.
func awaitedVolumes(c *cobra.Command, d *client.Client) (volumes []string, err error) {
	name, err := namedGroup(c, nil)
	if err != nil {
		return nil, err
	}
	st, err := d.Status(c.Context())
	if err == nil && st.Health.State == api.HealthStarting {
		err = fmt.Errorf("%w: the daemon is starting", api.ErrUnavailable)
	}
	if err == nil && name != "" {
		_, err = st.Group(name)
	}
	for _, g := range st.Groups {
		switch {
		case name != "" && !g.Called(name), name == "" && g.Moved:
		case g.Health.State == api.HealthStarting, g.Health.State == api.HealthFailed:
			err = fmt.Errorf("%w: group %s: %s", api.ErrUnavailable, g.Name, g.Health.Reason)
		default:
			volumes = append(volumes, g.Volumes...)
		}
	}
	return volumes, err
}

// waitForOne waits for a volume. A wait that ends on this side gets no reason from the daemon, so its error tells what that reported last.
func waitForOne(ctx context.Context, d *client.Client, volume string, limit time.Duration, report func(api.Progress)) (api.WaitResult, error) {
	var last string
	w, err := d.Wait(ctx, volume, limit, func(p api.Progress) {
		last = p.What
		report(p)
	})
	if err != nil && ctx.Err() != nil && last != "" {
		err = fmt.Errorf("%w: %s", err, last)
	}
	return w, err
}

// waitForAll waits for volumes side by side, within one limit for all; its error names those that are not through.
func waitForAll(ctx context.Context, d *client.Client, volumes []string, limit time.Duration, b *bar) ([]api.WaitResult, error) {
	if limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, limit, fmt.Errorf("not done after %v", limit))
		defer cancel()
	}
	results, errs := make([]api.WaitResult, len(volumes)), make([]error, len(volumes))
	var done atomic.Int64
	var work errgroup.Group
	work.SetLimit(waitsAtOnce)
	for i, name := range volumes {
		work.Go(func() error {
			if results[i], errs[i] = waitForOne(ctx, d, name, 0, func(api.Progress) {}); errs[i] != nil {
				return fmt.Errorf("%s: %w", name, errs[i])
			}
			b.report(api.Progress{What: "volumes", Done: done.Add(1), Total: int64(len(volumes)), Unit: "volumes"})
			return nil
		})
	}
	first := work.Wait()
	if first == nil {
		return results, nil
	}
	var left []string
	for i, err := range errs {
		if err != nil {
			left = append(left, volumes[i])
		}
	}
	return nil, fmt.Errorf("%d of %d volumes are not through (%s); %w", len(left), len(volumes), some(left, 8), first)
}

func showWaited(p *printer, w api.WaitResult) {
	where := "and on " + english.Plural(len(w.Disks), "disk", "")
	if len(w.Disks) == 0 {
		where = "(no disk follows the volume)"
	}
	p.line("%s: point %d is committed %s, after %.1f s", w.Volume, w.Point.End, where, w.Seconds)
}
