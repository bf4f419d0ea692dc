package appliance

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
)

// The copy of a machine must not open as an ordinary group, which would commit an open round.
func TestLossOfAllRecordsOfAProtection(t *testing.T) {
	c, ctx, ok := testConfig(t), t.Context(), ending(t, nil)
	s := start(t, api.RoleAll, c)
	ok(s.protections.StartProtection(ctx, "vm", api.ProtectionStart{ProtectionSettings: api.ProtectionSettings{Kind: api.SourceOther}}))
	stop(t, s)
	records, err := filepath.Glob(filepath.Join(c.Data, "groups/vm/*.json*"))
	ok(nil, err)

	for _, path := range records {
		ok(nil, os.Remove(path))
	}

	for range 2 {
		s = start(t, api.RoleAll, c)
		if _, err := s.groups.Find("vm"); err == nil || !strings.Contains(err.Error(), "protection.json") {
			t.Errorf("opening the group: %v", err)
		}
		stop(t, s)
	}
}

func TestLostAccessRulesOpenNoVolume(t *testing.T) {
	c, ctx, ok := testConfig(t), t.Context(), ending(t, nil)
	s := start(t, api.RoleAll, c)
	ok(s.volumes.CreateVolume(ctx, api.VolumeCreate{Name: "v", Size: 1 << 20}))
	ok(s.frontends.SetAccess(ctx, "v", api.Access{Hosts: []api.AccessEntry{{Name: "127.0.0.2"}}}))
	ok(nil, s.shared.File.Change(func(f *group.GatewayFile) { f.ClosesVolumes = false })) // as before an upgrade
	stop(t, s)
	ok(nil, os.RemoveAll(filepath.Join(c.Data, "access")))

	marker := filepath.Join(c.Data, "access/start-empty")
	for range 2 {
		s, err := Start(ctx, api.RoleAll, c, slog.New(slog.DiscardHandler))
		if err == nil {
			stop(t, s)
			t.Fatal("the gateway has started without its rules")
		}
		if action := api.ProblemOf(err).Action; !strings.Contains(action, "touch "+marker) {
			t.Fatalf("%v; %s", err, action)
		}
	}

	ok(nil, os.WriteFile(marker, nil, 0o600))
	for range 2 {
		s = start(t, api.RoleAll, c)
		if rules, err := s.frontends.Access(ctx, "v"); err != nil || !rules.LocalOnly {
			t.Errorf("the volume has the rules %+v: %v", rules, err)
		}
		stop(t, s)
	}
}
