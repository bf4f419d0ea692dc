package pairservice

import (
	"maps"
	"slices"
	"testing"

	"github.com/weirstor/weir/appliance/config"
)

func TestOnlySharedSettingsAreCompared(t *testing.T) {
	a, b := config.Default(), config.Default()
	a.Data, a.NBD, a.Admin, a.Memory = t.TempDir(), "10.0.0.1:10809", "10.0.0.1:8480", 1<<30
	b.Data, b.ISCSI, b.Epoch = t.TempDir(), "0.0.0.0:3261", 5*a.Epoch
	b.Alerts.Webhooks = []config.Webhook{{URL: "https://alerts.example"}}
	differ, other := settingDigests(a), settingDigests(b)
	maps.DeleteFunc(differ, func(key, digest string) bool { return other[key] == digest })
	if got, want := slices.Sorted(maps.Keys(differ)), []string{"alerts", "epoch", "iscsi"}; !slices.Equal(got, want) {
		t.Errorf("%q differ, want %q", got, want)
	}
}
