package system

import (
	"fmt"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/guide"
)

// TestGuideGroups follows the page. One group goes to another gateway and comes back, and hosts of the others at both keep their connections.
func TestGuideGroups(t *testing.T) {
	need(t, "qemu-io")
	ctx := testContext(t, 4*time.Minute)
	page := guide.Follow(t, ctx, weirBinary, "groups.md")
	s := startSite(t, ctx, "--volume", "mail/box:1M")
	first, second := s.gateway, s.startGateway(t, ctx, "gw2", "--volume", "v:1M", "--volume", "box:1M")
	page.On("gw", first.Data)
	page.On("gw2", second.Data)
	page.Run("group create")
	page.Run("volume create")
	here, there := dialNBD(t, first, "web"), dialNBD(t, second, "v")
	qemuBlock(t, ctx, "write", nbdURI(first, "box"), 0, 7)
	page.Run("group mode")
	page.Run("migrate start")
	page.Await("group list", 0)
	page.Run("group weight")
	page.Run("cutover")
	page.On("p1", s.provider.Data)
	page.Run("group grant")
	declined(t, ctx, second, 5, "group", "restore", "--from", "gw1/mail")
	weir(t, ctx, second, "volume", "delete", "box", "--yes")
	page.Run("group restore")
	qemuBlock(t, ctx, "read", nbdURI(second, "box"), 0, 7)
	qemuBlock(t, ctx, "write", nbdURI(second, "box"), 0, 8)

	weir(t, ctx, second, "migrate", "start", "mail", "--handover")
	weir(t, ctx, second, "migrate", "cutover", "--group", "mail")
	weir(t, ctx, first, "migrate", "failback", "mail")
	qemuBlock(t, ctx, "read", nbdURI(first, "box"), 0, 8)
	for _, err := range []error{here.WriteAt(pattern(1, 4096), 0, true), there.WriteAt(pattern(2, 4096), 0, true), here.Close(), there.Close()} {
		if err != nil {
			t.Errorf("a host of another group: %v", err)
		}
	}

	eventually(t, ctx, "the host has left", func() error {
		list, err := first.Client.Sessions(ctx)
		if err == nil && len(list) > 0 {
			err = fmt.Errorf("%+v", list)
		}
		return err
	})
	page.Run("volume delete")
	declined(t, ctx, first, 5, "group", "purge", "shop", "--yes")
	declined(t, ctx, s.provider, 5, "group", "purge", "gw1/shop", "--yes")
	page.Run("group delete")
	declined(t, ctx, first, 5, "group", "purge", "shop")
	page.Run("group purge")
	declined(t, ctx, s.provider, 4, "group", "purge", "gw1/shop")
}
