package setup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance"
	"github.com/weirstor/weir/appliance/doctor"
	"github.com/weirstor/weir/appliance/setup"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
	"github.com/weirstor/weir/target/shell"
)

type options struct {
	setup.Options
	yes, dryRun bool
}

// Command returns weir setup.
func Command() *cobra.Command {
	o := &options{Options: setup.Options{
		InitCluster: initCluster,
		Join:        join,
		JoinPair:    joinPair,
		PairDir:     appliance.PairDir,
		ActAsOwner:  cli.ActAsOwner,
	}}
	const common = "\n\nRun it as root, after installing the package. It lists its changes first, and asks if it runs at a terminal. It keeps your\n" +
		"own settings, and can be repeated at any time. A host can have both roles, so that two sites protect each other.\n" +
		"Only VMs need libvirt. If you install it later, repeat the command."

	standby := &cobra.Command{
		Use:   "standby",
		Short: "Prepare this computer to keep the copies of volumes and VMs",
		Args:  cobra.NoArgs,
		RunE:  o.standby,
		Long: "Starts a provider node, and a gateway for volumes and machines that have failed over. Prints the line to run on each\n" +
			"source host." + common,
		Example: "  weir setup standby\n  weir setup standby --address dr.example.com --standby /data/standby",
	}

	standby.Flags().StringVar(&o.Address, "address", "", "`HOST[:PORT]` at which source hosts reach port 8481 of this host (default: its address on the default route)")
	standby.Flags().StringVar(&o.Standby, "standby", "", "new or empty `DIR` for standby disks (default "+setup.DefaultStandby+")")
	standby.Flags().BoolVar(&o.NBD, "nbd", false, "serve volumes that have failed over also over NBD, which has no secrets")

	source := &cobra.Command{
		Use:   "source [TOKEN]",
		Short: "Prepare this computer to serve volumes, and to protect its VMs",
		Args:  cli.TokenArgs(cobra.MaximumNArgs(1)),
		RunE:  o.source,
		Long: "Starts a gateway. TOKEN comes from weir setup standby, and is needed only the first time. - reads it from the standard input,\n" +
			"which keeps it out of the process list and the log of sudo.\n" +
			"With a token from weir pair init, the gateway becomes the secondary of that pair, and takes the primary's settings and hooks." + common,
		Example:           "  weir setup source - <<< TOKEN\n  weir setup source --dry-run",
		ValidArgsFunction: cli.Complete(cli.FreeText),
	}

	source.Flags().StringVar(&o.Address, "address", "", "`HOST[:PORT]` at which this host reaches the standby host (default: the address in the token)")
	source.Flags().StringVar(&o.Link, "link", "", "for the secondary of a pair: `IP[:PORT]` of its end of the mirror link (default: the address from which it reaches the primary)")
	source.Flags().BoolVar(&o.ReplaceStandby, "replace-standby", false, "give up a lost standby host, or the node of this computer after a finished move, and send all data to that of TOKEN; protections and settings are kept")

	c := &cobra.Command{
		Use:     "setup",
		Short:   "Prepare a computer at the standby site or the source site",
		Example: "  weir setup standby\n  weir setup source - <<< TOKEN",
	}

	f := c.PersistentFlags()
	f.StringVar(&o.Name, "name", "", "`NAME` of this host in the cluster (default: its host name)")
	f.StringVar(&o.Scratch, "scratch", "", "new or empty `DIR` for the data that guests overwrite during a round (default "+setup.DefaultScratch+")")
	f.StringVar(&o.Console, "console", "", "open the web console to the network, with TLS; browsers reach it at `HOST`, or else at its address on the default route")
	f.Lookup("console").NoOptDefVal = setup.AutoHost
	f.BoolVar(&o.yes, "yes", false, "do not ask")
	f.BoolVar(&o.dryRun, "dry-run", false, "only list the changes")
	c.AddCommand(standby, source)
	return c
}

func initCluster(dir, name string) error {
	defer cli.ActAsOwner(dir)()
	_, err := appliance.InitCluster(dir, name)
	return err
}

func join(ctx context.Context, dir, token, name string, via []string) error {
	defer cli.ActAsOwner(dir)()
	_, _, err := appliance.Join(ctx, dir, token, name, via)
	return err
}

func joinPair(ctx context.Context, data, token, link string) (warning string, err error) {
	defer cli.ActAsOwner(data)()
	joined, err := appliance.JoinPair(ctx, data, token, link)
	return joined.Warning, err
}

// connect sends the warnings and the progress of the set-up to the command's standard error.
func (o *options) connect(c *cobra.Command) {
	o.Warn = func(text string) { fmt.Fprintf(c.ErrOrStderr(), "Warning: %s.\n", text) }
	o.Progress = func() (func(api.Progress), func()) {
		b := output.NewBar(c.ErrOrStderr(), false)
		return b.Report, b.Close
	}
}

func (o *options) standby(c *cobra.Command, _ []string) error {
	o.connect(c)
	changes, err := setup.Standby(c.Context(), o.Options)
	if err != nil {
		return err
	}
	if err := o.apply(c, changes); err != nil || o.dryRun {
		return err
	}

	token, addresses, err := setup.SourceToken(c.Context())
	if err != nil {
		return err
	}

	return output.Print(c, false, nil, func(p *output.Printer) {
		showConsoles(p, c.CommandPath(), setup.StandbyConsoles(c.Context()))
		p.Line("This standby host is ready. Firewalls must let the source hosts connect to %s.", strings.Join(addresses, " and "))

		where, command := "each source host", "weir setup source -" // sudo logs arguments, but not the input
		if setup.AwaitsNewHome(c.Context()) {
			where, command = "the host to which the site has moved,", command+" --replace-standby"
		}
		p.Line("Run this line on %s before %s, and keep it secret:", where, output.Time(token.Expires))
		p.Line("  %s <<< %s", command, shell.Word(token.Token))
	})
}

func (o *options) source(c *cobra.Command, args []string) (err error) {
	var token string
	if len(args) > 0 {
		if token, err = cli.TokenArgument(c.InOrStdin(), args[0]); err != nil {
			return err
		}
		if args[0] == "-" {
			defer cli.ReadFromTerminal(c)()
		}
	}

	o.connect(c)
	changes, err := setup.Source(c.Context(), o.Options, token)
	if err != nil {
		return err
	}
	if err := o.apply(c, changes); err != nil || o.dryRun {
		return err
	}

	return output.Print(c, false, nil, func(p *output.Printer) {
		if setup.IsPairToken(token) {
			p.Line("This gateway belongs to the pair. As the secondary, it copies the primary's data. To see the progress:")
			p.Line("  weir pair status")
			return
		}

		showConsoles(p, c.CommandPath(), setup.SourceConsoles(c.Context()))
		if o.ReplaceStandby {
			p.Line("This source host uses the new standby host. Volumes and machines have no recovery point until they are copied. To see the progress:")
			p.Line("  weir status")
			return
		}

		switch {
		case !setup.HasLibvirt():
			p.Line("This source host is ready. It has no libvirt, so it serves volumes, but cannot protect VMs.")
		case setup.HasStandbyDirectory(c.Context()):
			p.Line("This source host is ready. To protect its VMs:")
			p.Line("  weir protect vm --all")
		default:
			p.Line("This source host is ready. To protect its VMs, name the standby host's directory:")
			p.Line("  weir protect vm --all --standby %s", shell.Word(setup.DefaultStandby))
		}

		p.Line("To create a protected volume for another computer:")
		p.Line("  weir volume create NAME SIZE --protect")
	})
}

// apply lists the changes, makes them, and checks the result.
func (o *options) apply(c *cobra.Command, changes []setup.Change) error {
	out := c.OutOrStdout()
	if len(changes) == 0 {
		fmt.Fprintln(out, "Nothing needs to be changed.")
	}

	cli.ListChanges(out, changes)
	if o.dryRun {
		return nil
	}
	if err := cli.ApplyChanges(c, changes, o.yes); err != nil {
		return err
	}

	problems := slices.DeleteFunc(doctor.ExamineServices(c.Context(), nil), func(f doctor.Finding) bool { return f.Level == doctor.OK || f.Level == doctor.Note })
	err := output.Print(c, false, nil, func(p *output.Printer) { render.Findings(p, problems) })
	if doctor.Worst(problems) == doctor.Error {
		return errors.New("all changes were made, but the checks above have failed; remove their cause, and repeat the command")
	}
	return err
}
