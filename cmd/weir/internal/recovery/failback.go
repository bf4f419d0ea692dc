package recovery

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/workflow"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

// failbackFlags holds the flags of weir migrate failback.
type failbackFlags struct {
	from                           string
	lost, background, status, stop bool
}

// failbackCommand returns weir migrate failback.
func failbackCommand(r *cli.Remote) *cobra.Command {
	var in failbackFlags
	c := &cobra.Command{
		Use:   "failback [GROUP]",
		Short: "Bring back a group that has moved away, with everything that was written there",
		Args:  cobra.MaximumNArgs(1),
		Long: "Run this on the gateway that the group came from. While the other gateway keeps serving the group, this one fetches the\n" +
			"blocks that differ from the newest recovery point, and then keeps itself up to date.\n\n" +
			"With --from, the command then has the other gateway hand the group over. Otherwise, run weir migrate start --handover\n" +
			"and weir migrate cutover there. This gateway fetches the last changes, accepts writes, and runs the hook\n" +
			"DATA/hooks/returned. It overwrites its volumes in place, after saving their unsent writes in DATA/unsent.\n" +
			"Prefer weir failback, which needs no login at the other gateway, and also cleans up there.\n\n" +
			"The failback continues if the command is interrupted or the gateway restarts. To watch it, repeat the command. To cancel\n" +
			"it, add --stop.",
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (workflow.FailbackResult, error) {
			group, err := lookup.Group(c, d, args)
			if err != nil {
				return workflow.FailbackResult{}, err
			}
			return in.run(c, r, d, group)
		}, showFailback),
	}

	f := c.Flags()
	f.StringVar(&in.from, "from", "", "`CONTEXT` or address of the gateway that has the group; it hands the group over when this one has caught up")
	f.BoolVar(&in.lost, "lost", false, "the gateway that has the group is gone: use the newest recovery point, and lose its unsent writes")
	f.BoolVar(&in.background, "background", false, "start the failback, and do not wait for it")
	f.BoolVar(&in.status, "status", false, "only show its progress")
	f.BoolVar(&in.stop, "stop", false, "cancel the failback; the volumes on this gateway stay unchanged")
	c.MarkFlagsMutuallyExclusive("from", "lost", "status", "stop", "background")
	return c
}

func (in failbackFlags) run(c *cobra.Command, r *cli.Remote, d *client.Client, group string) (workflow.FailbackResult, error) {
	ctx := c.Context()
	switch {
	case in.status:
		f, err := d.Failback(ctx, group)
		return workflow.FailbackResult{Failback: &f}, err
	case in.stop:
		return workflow.FailbackResult{}, d.StopFailback(ctx, group)
	}

	opt := workflow.FailbackOptions{Lost: in.lost}
	if in.from != "" {
		source, err := connectSource(ctx, r, in.from)
		if err != nil {
			return workflow.FailbackResult{}, err
		}
		opt.Source = source
	}

	failback, err := workflow.StartFailback(ctx, d, group, opt)
	if err != nil {
		return workflow.FailbackResult{}, err
	}

	if in.background {
		state := failback.State()
		return workflow.FailbackResult{Failback: &state}, nil
	}

	return awaitFailback(c, r, failback)
}

// awaitFailback shows the progress of a failback that the gateway drives, and returns when its
// group is back.
func awaitFailback(c *cobra.Command, r *cli.Remote, failback *workflow.Failback) (workflow.FailbackResult, error) {
	b := output.NewBar(c.ErrOrStderr(), r.JSON)
	defer b.Close()
	return failback.Wait(c.Context(), func(s workflow.Stage) {
		switch {
		case s.Progress != nil:
			b.Report(*s.Progress)
		case !r.JSON:
			b.Close()
			fmt.Fprintln(c.ErrOrStderr(), s.Text)
		}
	})
}

// connectSource connects to the gateway that serves the group now.
func connectSource(ctx context.Context, r *cli.Remote, from string) (*client.Client, error) {
	d, err := r.Other(from).Connect()
	if err != nil {
		return nil, err
	}

	if _, err := d.Status(ctx); err != nil {
		if p := (*api.Problem)(nil); errors.As(err, &p) && errors.Is(p, api.ErrUnauthorized) {
			p.Action = loginAdvice
		} else if errors.As(err, new(*tls.CertificateVerificationError)) {
			err = api.Advise(err, "%s", loginAdvice)
		}
		return nil, fmt.Errorf("gateway %s, which is to hand the group over: %w", from, err)
	}

	return d, nil
}

// loginAdvice explains how to get access to the gateway that serves the group now.
var loginAdvice = api.Steps(
	api.Step("at that gateway, create a token and show the certificate's fingerprint", "weir token create failback --role operator --days 7", "weir cert show DATA/web"),
	api.Step("here, save both as a context, and give its name to --from", "weir context add NAME --admin https://HOST:PORT --fingerprint SHA256 --token-file FILE"))

func showFailback(p *output.Printer, d workflow.FailbackResult) {
	if f := d.Failback; f != nil && d.Group == nil {
		p.Line("group %s: %s, since %s", f.Group, f.State, output.Time(f.Began))
		render.Advice(p, "  ", f.Error)
		p.Row("  holder", f.Holder, "newest point", f.Head.End, "here", f.Held.End)
		p.Row("  fetched", output.Size(f.Fetched), "found here", output.Size(f.Near))
		if f.Rounds > 0 {
			p.Line("  the latest of %d rounds took %.1f s; the handover would take about as long, plus the hooks", f.Rounds, f.Round)
		}
	}

	if d.Group != nil {
		render.GroupDetails(p, *d.Group)
	}
	if d.Downtime > 0 {
		p.Line("%.2f s passed from the start of the handover until the volumes here accepted writes", d.Downtime)
	}
}
