package pair

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

// Command returns weir pair.
func Command() *cobra.Command {
	c := &cobra.Command{
		Use:   "pair",
		Short: "Mirror a gateway to a second one, which takes over when the first fails",
		Long: "In a pair, the primary serves hosts at a service address, and acknowledges a write when it is on the disks of both\n" +
			"gateways. If the primary fails, the secondary takes over the address, and hosts reconnect after a pause of a few\n" +
			"seconds. The provider cluster is the witness that prevents two primaries.",
		Example: "  weir pair init --address 10.0.0.50/24\n" +
			"  weir pair join - --data /srv/weir < token.txt\n" +
			"  weir pair status",
	}
	c.AddCommand(initCommand(), joinCommand(), statusCommand(), switchCommand(), verifyCommand(), removeCommand(), forceCommand())
	return c
}

func initCommand() *cobra.Command {
	r := &cli.Remote{}
	var in calls.With[api.PairInit]
	c := &cobra.Command{
		Use:   "init --address CIDR",
		Short: "Make a running gateway the primary of a pair, and print the token for the secondary",
		Args:  cobra.NoArgs,
		Long: "The gateway takes the service address and keeps serving hosts. The address must be unused, and in a network to which\n" +
			"both gateways are attached. Hosts survive a takeover only if they attach their volumes at this address.\n" +
			"The token admits one gateway within an hour. Its holder gets a copy of all volumes and keys, so keep it secret.\n" +
			"Run the command again for a new token.",
		Example: "  weir pair init --address 10.0.0.50/24\n" +
			"  weir pair init --address 10.0.0.50/24 --link 192.168.7.1",
		Annotations: cli.Properties{Target: cli.TheSource}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) (api.PairToken, error) {
			t, err := client.Do(c.Context(), d, calls.InitPair, in)
			if err == nil && !r.JSON { // to standard error, so that a script can capture the token
				fmt.Fprintf(c.ErrOrStderr(), "This gateway now also serves hosts at %s. The token is valid until %s.\n"+
					"On the second machine, run:\n  weir setup source - <<< TOKEN\n"+
					"Without the Debian package, run instead:\n  weir pair join TOKEN --data DIR\n", t.Address, t.Expires.Local().Format(time.DateTime))
			}
			return t, err
		}, func(p *output.Printer, t api.PairToken) { p.Line("%s", t.Token) }),
	}

	c.Flags().StringVar(&in.Body.Address, "address", "", "service address as a `CIDR`, such as 10.0.0.50/24 (default: the one that the gateway has)")
	c.Flags().StringVar(&in.Body.Link, "link", "", "`IP[:PORT]` of this gateway's end of the mirror link (default: its own address in that network, port 8482)")
	return cli.WithRemoteFlags(r, c)
}

func statusCommand() *cobra.Command {
	r := &cli.Remote{}
	return cli.WithRemoteFlags(r, cli.FromCall(r, calls.GetPair, nil, show, &cobra.Command{
		Use:         "status",
		Short:       "Show which gateway is the primary, and whether the secondary could take over",
		Example:     "  weir pair status",
		Annotations: cli.Properties{Target: cli.TheSource}.Annotations(),
	}))
}

// show prints the state of a pair, and its problems with their advice.
func show(p *output.Printer, pair api.Pair) {
	p.Line("%s", pair.Summary())
	for i, m := range pair.Members {
		p.Row(m.Name, output.OrDash(m.Role), m.Link, output.OrDash(m.Version), pair.MemberText(i), freeText(m))
	}

	if v := pair.Verified; v != nil && len(v.Differ) == 0 {
		p.Line("the copies were equal at %s", output.Time(v.Time))
	}

	for _, h := range pair.Problems {
		p.Line("")
		p.Line("%s", h.Reason)
		render.Advice(p, "  do: ", h.Action)
	}
}

func freeText(m api.PairMember) string {
	if m.Space == nil {
		return output.OrDash("")
	}
	return output.USize(m.Space.FreeBytes) + " free"
}

func verifyCommand() *cobra.Command {
	r := &cli.Remote{}
	var result api.PairVerification

	c := &cobra.Command{
		Use:   "verify",
		Short: "Compare the copies of the two gateways",
		Args:  cobra.NoArgs,
		Long: "Reads the data directories of both gateways and compares their hashes, while hosts keep writing. It changes nothing.\n" +
			"The primary also does this once a week. The exit code is 6 if the copies differ.",
		Example:     "  weir pair verify",
		Annotations: cli.Properties{Target: cli.TheSource}.Annotations(),
	}

	compare := cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) (_ api.PairVerification, err error) {
		b := output.NewBar(c.ErrOrStderr(), r.JSON)
		defer b.Close()
		result, err = client.Follow(c.Context(), d, calls.VerifyPair, calls.None{}, b.Report)
		return result, err
	}, func(p *output.Printer, v api.PairVerification) {
		if len(v.Differ) == 0 {
			p.Line("the copies are equal; %s compared", output.Size(v.Bytes))
		}
		for _, d := range v.Differ {
			p.Line("%s", d)
		}
	})

	c.RunE = func(c *cobra.Command, args []string) error {
		if err := compare(c, args); err != nil || len(result.Differ) == 0 {
			return err
		}
		return api.Advise(fmt.Errorf("%w: the copies of the two gateways differ", api.ErrDiffers), "%s", api.PairDiffersAction)
	}

	return cli.WithRemoteFlags(r, c)
}

func removeCommand() *cobra.Command {
	r := &cli.Remote{}
	var in calls.With[api.PairRemove]
	c := cli.FromCall(r, calls.RemovePair, &in, func(p *output.Printer, pair api.Pair) {
		p.Line("This is a single gateway now. Its volumes are unchanged.")
		if pair.Address != "" {
			p.Line("It keeps the service address %s, so hosts stay attached.", pair.Address)
		}
		p.Line("Stop the former secondary and delete its data directory, which holds a copy of the volumes and keys.")
	}, &cobra.Command{
		Use:   "remove",
		Short: "Remove the secondary, and continue as a single gateway",
		Long: "Run it on the primary. The secondary need not be reachable, and never takes over afterwards. Hosts are not interrupted.\n" +
			"To add another secondary, run weir pair init again.",
		Example: "  weir pair remove\n" +
			"  weir pair remove --release-address",
		Annotations: cli.Properties{Target: cli.TheSource}.Annotations(),
	})

	c.Flags().BoolVar(&in.Body.ReleaseAddress, "release-address", false, "also give up the service address; refused while hosts are connected to it")
	return cli.WithRemoteFlags(r, c)
}

// startTimeout is how long a command waits for a gateway to start as the primary.
const startTimeout = 5 * time.Minute

func forceCommand() *cobra.Command {
	r := &cli.Remote{}
	var in calls.With[api.PairForce]

	c := &cobra.Command{
		Use:   "force --partner-is-off",
		Short: "Make this gateway the primary without the witness",
		Args:  cobra.NoArgs,
		Long: "Use it when the other gateway is lost, and this one does not take over by itself: because the provider is unreachable\n" +
			"too, or because this copy is outdated. If the copy was in sync, nothing is lost. Otherwise everything that the other\n" +
			"gateway has written alone is lost; weir pair status says which case applies.\n" +
			"First power off the other gateway. If it is still running, both acknowledge writes, and the volumes diverge.",
		Example:     "  weir pair force --partner-is-off",
		Annotations: cli.Properties{Target: cli.TheSource}.Annotations(),
	}

	c.RunE = cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) (api.Pair, error) {
		if _, err := client.Do(c.Context(), d, calls.ForcePair, in); err != nil {
			return api.Pair{}, err
		}
		ctx, cancel := context.WithTimeout(c.Context(), startTimeout)
		defer cancel()
		st, err := awaitStatus(ctx, r, func(st api.Status) bool { return len(st.Groups) > 0 })
		if err != nil {
			return api.Pair{}, api.Advise(fmt.Errorf("this gateway is the primary now, but has not started: %w", err), "see its log")
		}
		return *st.Pair, nil
	}, func(p *output.Printer, pair api.Pair) {
		p.Line("This gateway is the primary now, and serves hosts at %s.", pair.Address)
		p.Line("%s", api.Step("Running hosts are refused until you attach them again. If you know that the other gateway "+
			"has not served them alone, admit them with", "weir session forget VOLUME"))
	})

	c.PreRunE = func(*cobra.Command, []string) error {
		if in.Body.PartnerIsOff {
			return nil
		}
		return api.Advise(fmt.Errorf("%w: if the other gateway is still running, both would acknowledge writes", exit.ErrUsage), "%s",
			api.Step("power it off, and confirm that", "weir pair force --partner-is-off"))
	}

	c.Flags().BoolVar(&in.Body.PartnerIsOff, "partner-is-off", false, "confirm that the other gateway is powered off or stopped")
	return cli.WithRemoteFlags(r, c)
}
