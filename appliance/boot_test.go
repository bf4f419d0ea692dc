package appliance

import (
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/intercept/durable"
)

// After a machine crash, and only then, an event lists the volumes that may have lost acknowledged
// writes.
func TestLostMemoryIsTold(t *testing.T) {
	c := testConfig(t)
	c.Volumes = []config.Volume{{
		Name:      "fast",
		Size:      1 << 20,
		BlockSize: 512,
	}, {
		Name:      "safe",
		Size:      1 << 20,
		BlockSize: 512,
	}}

	s := start(t, api.RoleAll, c)
	if _, err := s.volumes.SetWrites(t.Context(), "fast", api.Writes{Writes: api.WritesCached}); err != nil {
		t.Fatal(err)
	}

	told := func() (text string) {
		for _, e := range s.proc.EventLog.Since(0) {
			if e.Kind == "volume.lost" {
				text = e.Text
			}
		}
		return text
	}

	stop(t, s)
	s = start(t, api.RoleAll, c)
	if text := told(); text != "" {
		t.Errorf("after an orderly restart: %s", text)
	}

	stop(t, s)
	f, err := group.OpenGatewayFile(durable.Files{}, c.Data, func(text string) { t.Error(text) })
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Change(func(f *group.GatewayFile) { f.Boot = "another run of the machine, which did not end in order" }); err != nil {
		t.Fatal(err)
	}

	s = start(t, api.RoleAll, c)
	defer stop(t, s)

	if text := told(); !strings.Contains(text, "volumes: fast.") {
		t.Errorf("after a loss of power: %q", text)
	}
}
