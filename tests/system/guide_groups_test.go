package system

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/testenv"
)

// TestGuideGroups follows groups.md. One group moves to another gateway and back, while hosts of
// the other groups at both gateways stay connected.
//
//weir:extra
func TestGuideGroups(t *testing.T) {
	testenv.Need(t, "qemu-io")
	ctx := testContext(t, 4*time.Minute)
	page := guide.Follow(t, ctx, weirBinary, "groups.md", "Make groups", "Hand a group to another gateway", "Delete a group")
	s := startSite(t, ctx, "--volume", "mail/box:1M")
	first, second := s.gateway, s.startGateway(t, ctx, "gw2", "--volume", "v:1M", "--volume", "box:1M")
	page.On("gw", first.Data)
	page.On("gw2", second.Data)
	page.Run("group create")
	weir(t, ctx, first, "volume", "create", "web", "1G", "--group", "shop")
	here, there := dialNBD(t, first, "web"), dialNBD(t, second, "v")
	qemuBlock(t, ctx, "write", nbdURI(first, "box"), 0, 7)
	page.Aside("gw$ weir group mode sync shop", 0, "mode sync a flush waits for its commit")
	weir(t, ctx, first, "migrate", "start", "mail", "--handover")
	page.AwaitAside("gw$ weir group list", 0, "2 groups; …", "GROUP STATE LAG VOLUMES OLDEST STANDBY WHY", "mail moving …", "…")
	weir(t, ctx, first, "group", "weight", "300", "shop")
	weir(t, ctx, first, "migrate", "cutover", "mail")
	page.On("p1", s.provider.Data)
	page.Run("group grant")
	declined(t, ctx, second, 5, "group", "restore", "--from", "gw1/mail")
	weir(t, ctx, second, "volume", "delete", "box", "--yes")
	page.Aside("gw2$ weir group restore --from gw1/mail", 0, "…", "group mail …", "…")
	qemuBlock(t, ctx, "read", nbdURI(second, "box"), 0, 7)
	qemuBlock(t, ctx, "write", nbdURI(second, "box"), 0, 8)

	weir(t, ctx, second, "migrate", "start", "mail", "--handover")
	weir(t, ctx, second, "migrate", "cutover", "--group", "mail")
	weir(t, ctx, s.provider, "failback", "mail")
	weir(t, ctx, first, "failback", "mail", "--yes")
	qemuBlock(t, ctx, "read", nbdURI(first, "box"), 0, 8)

	for _, err := range []error{here.WriteAt(pattern(1, 4096), 0, true), there.WriteAt(pattern(2, 4096), 0, true), here.Close(), there.Close()} {
		if err != nil {
			t.Errorf("a host of another group: %v", err)
		}
	}

	testenv.Eventually(t, "the host has left", func() error {
		list, err := first.Client.Sessions(ctx)
		if err == nil && len(list) > 0 {
			err = fmt.Errorf("%+v", list)
		}
		return err
	})

	weir(t, ctx, first, "volume", "delete", "web", "--yes")
	declined(t, ctx, first, 5, "group", "purge", "shop", "--yes")
	declined(t, ctx, s.provider, 5, "group", "purge", "gw1/shop", "--yes")
	weir(t, ctx, first, "group", "delete", "shop")
	declined(t, ctx, first, 5, "group", "purge", "shop", "--yes") // because of the minimum retention
	testenv.Until(t, "the gateway has reported the deletion", func() bool {
		return !strings.Contains(declined(t, ctx, s.provider, 5, "group", "purge", "gw1/shop"), "may still be using")
	})
	page.Run("group purge")
	declined(t, ctx, s.provider, 4, "group", "purge", "gw1/shop")
}
