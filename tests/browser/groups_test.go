package browser

import (
	"context"
	"path/filepath"
	"slices"
	"testing"

	"github.com/weirstor/weir/tests/harness"
)

// A person looks after several servers: finds the one that moves, and makes a group with a volume.
//
//weir:full-only
func TestGroups(t *testing.T) {
	need(t)
	ctx, cancel := context.WithTimeout(context.Background(), scenarioTimeout)
	defer cancel()
	d := start(t, ctx, "up", "up", "--volume", "mail/spool:8M", "--volume", "wiki/pages:8M", "--volume", "billing/ledger:8M",
		"--disk", "spool:raw:"+filepath.Join(t.TempDir(), "spool.img"), "--nbd", "127.0.0.1:0", "--iscsi", "127.0.0.1:0", "--admin", "127.0.0.1:0")
	for _, args := range [][]string{{"wait", "--all"}, {"migrate", "start", "mail"}} {
		if _, err := harness.Run(ctx, slices.Concat([]string{weirBinary}, args, []string{"--data", d.Data})...); err != nil {
			t.Fatal(err)
		}
	}
	play(t, ctx, "groups", map[string]any{"base": "http://" + d.Addresses.Admin, "setup": setupURL(t, d)})
}
