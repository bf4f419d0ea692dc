package standby

import (
	"errors"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/daemon"
)

// A volume cannot be its own standby disk: it would be reset to its last point over and over.
func TestVolumeAsItsOwnDisk(t *testing.T) {
	for _, c := range []struct {
		place, own string
		want       bool
	}{
		{"nbd://127.0.0.1:10809/web", "127.0.0.1:10809", true},
		{"nbd://127.0.0.1/web", "0.0.0.0:10809", true},
		{"nbd://localhost/web", "127.0.0.1:10809", true},
		{"nbd://10.0.0.5/web", "10.0.0.5:10809", true},
		{"nbd://127.0.0.1/other", "127.0.0.1:10809", false},
		{"nbd://127.0.0.1:10810/web", "127.0.0.1:10809", false},
		{"nbd://10.0.0.6/web", "10.0.0.5:10809", false},
		{"nbd://127.0.0.1/web", "10.0.0.5:10809", false},
		{"nbd://127.0.0.1/web", "", false},
	} {
		if got := ownExport(config.Disk{Volume: "web", Kind: "nbd", Place: c.place}, c.own); got != c.want {
			t.Errorf("%s at %q: %v", c.place, c.own, got)
		}
	}

	starting := New(&daemon.Process{Config: config.Config{NBD: "127.0.0.1:10809"}}, nil, nil) // its frontends are not open yet
	if err := starting.CheckPlace(config.Disk{
		Volume: "web",
		Kind:   "nbd",
		Place:  "nbd://127.0.0.1/web",
	}); !errors.Is(err, api.ErrInvalid) {
		t.Errorf("a disk of the configuration: %v, want %v", err, api.ErrInvalid)
	}

	d := config.Disk{Volume: "web", Kind: "nbd", Place: "http://x"}
	if err := daemon.CheckDisk(&d, true); err == nil {
		t.Errorf("%s passes for an export", d.Place)
	}
}
