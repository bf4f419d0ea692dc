package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/jobs"
	"github.com/weirstor/weir/target/shell"
)

// Pair operates the pair that a gateway belongs to.
type Pair interface {
	// Pair does not block.
	Pair() (api.Pair, error)
	InitPair(ctx context.Context, in api.PairInit) (api.PairToken, error)
	// SwitchPair returns once the switch has begun, because the admin port closes during it.
	SwitchPair(ctx context.Context) (api.Pair, error)
	VerifyPair(ctx context.Context, report func(api.Progress)) (api.PairVerification, error)
	RemovePair(ctx context.Context, in api.PairRemove) (api.Pair, error)
	ForcePair(ctx context.Context, in api.PairForce) (api.Pair, error)
}

func pairRoutes(p Pair, board *jobs.Manager) []*route {
	return []*route{
		jsonRoute(calls.GetPair, func(context.Context, calls.None) (api.Pair, error) { return p.Pair() }),
		jsonRoute(calls.InitPair, func(ctx context.Context, in calls.With[api.PairInit]) (api.PairToken, error) {
			return p.InitPair(ctx, in.Body)
		}),
		jsonRoute(calls.SwitchPair, func(ctx context.Context, _ calls.None) (api.Pair, error) {
			for _, j := range board.List() {
				if !j.Over() {
					return api.Pair{}, api.Advise(fmt.Errorf("%w: a switch would interrupt job %s (%s)", api.ErrConflict, j.ID, j.Title), "%s",
						api.Step("wait until it has ended, or cancel it", "weir job cancel "+shell.Word(j.ID)))
				}
			}
			return p.SwitchPair(ctx)
		}),
		progressRoute(calls.VerifyPair, func(ctx context.Context, _ calls.None, report func(api.Progress)) (api.PairVerification, error) {
			return p.VerifyPair(ctx, report)
		}),
		jsonRoute(calls.RemovePair, func(ctx context.Context, in calls.With[api.PairRemove]) (api.Pair, error) {
			return p.RemovePair(ctx, in.Body)
		}),
		jsonRoute(calls.ForcePair, func(ctx context.Context, in calls.With[api.PairForce]) (api.Pair, error) {
			return p.ForcePair(ctx, in.Body)
		}),
	}
}

// secondaryAnswers reports whether the secondary of a pair answers a call. It refuses the others,
// because its data directory belongs to the primary.
func secondaryAnswers(c *calls.Spec) bool {
	if strings.HasPrefix(c.Path, calls.GetSystem.Path) { // these concern the secondary's own computer
		return true
	}
	return slices.Contains([]*calls.Spec{calls.GetStatus.Spec, calls.ListEvents.Spec, calls.ListAudit.Spec, calls.GetPair.Spec, calls.ForcePair.Spec}, c)
}
