package pair

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
)

func switchCommand() *cobra.Command {
	r := &cli.Remote{}
	var limit time.Duration
	c := &cobra.Command{
		Use:   "switch",
		Short: "Make the secondary the primary",
		Args:  cobra.NoArgs,
		Long: "Run it on the primary. Hosts pause briefly and reconnect, and no write is lost. The command returns when the\n" +
			"gateways have exchanged their roles and are in sync again. It is refused while they are not in sync, while a job is\n" +
			"running, and if the secondary could not start or runs an older release.",
		Example:     "  weir pair switch",
		Annotations: cli.Properties{Target: cli.TheSource}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) (api.Pair, error) {
			before, err := client.Do(c.Context(), d, calls.SwitchPair, calls.None{})
			if err != nil {
				return before, err
			}
			ctx, cancel := context.WithTimeout(c.Context(), limit)
			defer cancel()
			return awaitSwitch(ctx, r, before)
		}, show),
	}

	c.Flags().DurationVar(&limit, "timeout", startTimeout, "how long to wait for the end of the switch, which continues without this command")
	return cli.WithRemoteFlags(r, c)
}

// awaitSwitch returns when the pair is in sync under its new primary.
func awaitSwitch(ctx context.Context, r *cli.Remote, before api.Pair) (api.Pair, error) {
	st, err := awaitStatus(ctx, r, func(st api.Status) bool {
		return st.Pair.Generation > before.Generation && (st.Pair.State == api.PairPaired || primaryOf(*st.Pair) == primaryOf(before))
	})
	advice := api.Step("to see the state, run on either gateway", "weir pair status")
	switch {
	case err != nil:
		return api.Pair{}, api.Advise(fmt.Errorf("the switch has begun, and the gateways are not in sync again yet: %w", err), "%s", advice)
	case primaryOf(*st.Pair) == primaryOf(before):
		return *st.Pair, api.Advise(fmt.Errorf("%w: the secondary could not start or was lost during the switch, so the primary keeps serving hosts; no write is lost", api.ErrConflict), "%s", advice)
	}
	return *st.Pair, nil
}

// primaryOf returns the link address of the primary, or "" if there is none.
func primaryOf(p api.Pair) string {
	if i := slices.IndexFunc(p.Members, func(m api.PairMember) bool { return m.Role == api.PairPrimary }); i >= 0 {
		return p.Members[i].Link
	}
	return ""
}
