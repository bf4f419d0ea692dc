package system

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
)

// When a clone's directory is lost, its pin is listed with its purpose; an operator can release it
// and delete the point. The pin of an existing clone cannot be released. A diff leaves no pins
// behind.
func TestPinsOfLostClones(t *testing.T) {
	ctx := testContext(t, 3*time.Minute)
	spec := upSpec(t, "--volume", "v:16M", "--epoch", "100ms")
	d := start(t, ctx, spec)
	write(t, d, pattern(21, 64<<10), 0)
	weir(t, ctx, d, "snapshot", "create", "v@one")
	write(t, d, pattern(22, 64<<10), 4096)
	weir(t, ctx, d, "snapshot", "create", "v@two")

	if _, err := d.Client.Diff(ctx, "v", "one", "two", 0, nil); err != nil {
		t.Fatal(err)
	}
	if pins := pinsOf(t, ctx, d); len(pins) != 0 {
		t.Errorf("pins after a diff: %+v", pins)
	}

	weir(t, ctx, d, "snapshot", "serve", "v@one", "--writable", "--name", "c")
	pins := pinsOf(t, ctx, d)
	if len(pins) != 1 || pins[0].Note != "clone c" {
		t.Fatalf("pins %+v", pins)
	}
	if err := d.Client.ReleasePin(ctx, pins[0].ID); err == nil {
		t.Error("the pin of a clone that is here was released")
	}
	if err := d.Stop(); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(filepath.Join(spec.Data, "clones")); err != nil {
		t.Fatal(err)
	}

	d = start(t, ctx, spec)
	if out := weir(t, ctx, d, "pin", "list"); !strings.Contains(out, pins[0].ID) || !strings.Contains(out, "clone c") {
		t.Errorf("weir pin list: %s", out)
	}

	weir(t, ctx, d, "pin", "release", pins[0].ID)
	if left := pinsOf(t, ctx, d); len(left) != 0 {
		t.Errorf("pins %+v", left)
	}

	weir(t, ctx, d, "snapshot", "delete", "v@one", "--yes")
}

func pinsOf(t *testing.T, ctx context.Context, d *harness.Daemon) []api.Pin {
	t.Helper()
	pins, err := d.Client.Pins(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return pins
}
