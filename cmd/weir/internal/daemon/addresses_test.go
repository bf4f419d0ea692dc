package daemon

import (
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance"
	"github.com/weirstor/weir/appliance/config"
)

func TestStartTellsWhereNBDIs(t *testing.T) {
	for want, at := range map[string]api.Addresses{
		"NBD       nbd://127.0.0.1:10809/\n":  {NBD: "127.0.0.1:10809", NBDListeners: "127.0.0.1:10809,unix:/run/nbd"},
		"NBD       nbds://127.0.0.1:10809/\n": {NBD: "127.0.0.1:10809", NBDTLS: "require"},
		"NBD       unix:/run/nbd\n":           {NBDListeners: "unix:/run/nbd"},
	} {
		var out strings.Builder
		announce(&out, api.RoleAll, config.Config{}, appliance.Ready{Addresses: at})
		if !strings.HasSuffix(out.String(), want) {
			t.Errorf("it says %q, want %q at the end", out.String(), want)
		}
	}
}
