package appliance

import (
	"errors"
	"fmt"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// An overwrite that a quota holds up opens one session after another. It must not take the group
// back from a gateway that has taken it since, or both would accept writes.
//
//weir:extra
func TestOverwriteTakesTheGroupOnce(t *testing.T) {
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart=", restart), func(t *testing.T) {
			x, ctx, ok := startTwoGateways(t), t.Context(), ending(t, nil)
			ok(nil, x.restore())
			put(t, x.g2, "web", blockOf(3), 0)
			ok(x.g2.verifier.Wait(ctx, "web", quiet))

			testenv.Until(t, "the quota is full", func() bool {
				q, err := x.node.policies.SetQuota(ctx, "g2/shop", api.QuotaSet{Bytes: 1})
				return err == nil && q.Full
			})

			awaitReadOnly := func(s *System) {
				testenv.Until(t, "the former owner is read-only", func() bool { return len(shownGroup(s, "shop").Choices) > 0 })
			}

			awaitReadOnly(x.g1)
			ok(x.g1.gateway.DecideGroup(ctx, "shop", api.GroupAct{Act: api.ActOverwrite}))
			testenv.Until(t, "the quota holds up the overwrite", func() bool {
				g, err := x.g1.groups.Find("shop")
				return err == nil && errors.Is(g.Shipper.Status().Refused, rpc.ErrQuota)
			})

			awaitReadOnly(x.g2)
			put(t, x.g1, "web", blockOf(4), 0)
			if restart {
				stop(t, x.g1)
			}

			ok(x.g2.gateway.DecideGroup(ctx, "shop", api.GroupAct{Act: api.ActOverwrite, Force: true})) // g1 cannot send its write
			testenv.Until(t, "g2 has taken the group", func() bool { return x.shops()[0].GetGatewayName() == "g2" })
			if restart {
				x.g1 = start(t, api.RoleGateway, x.g1.proc.Config)
			}

			awaitReadOnly(x.g1)
			if owner := x.shops()[0].GetGatewayName(); owner != "g2" {
				t.Errorf("the group belongs to %s", owner)
			}
		})
	}
}
