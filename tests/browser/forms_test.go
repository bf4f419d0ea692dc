package browser

import (
	"context"
	"testing"
)

// The forms say what their calls have done, ask before they destroy data, and cover the daily work.
//
//weir:extra
func TestForms(t *testing.T) {
	need(t, "qemu-io")
	ctx, cancel := context.WithTimeout(context.Background(), scenarioTimeout)
	defer cancel()

	d := start(t, ctx, "up", "up", "--epoch", "300ms", "--nbd", "127.0.0.1:0", "--iscsi", "127.0.0.1:0", "--admin", "127.0.0.1:0")
	play(t, ctx, "forms", map[string]any{
		"base":    "http://" + d.Addresses.Admin,
		"setup":   setupURL(t, d),
		"nbd":     d.Addresses.NBD,
		"standby": t.TempDir(),
		"short":   testing.Short(),
	})
}
