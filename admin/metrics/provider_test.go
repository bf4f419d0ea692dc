package metrics

import (
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestMetricsAtAProvider(t *testing.T) {
	st := api.Status{Role: api.RoleProvider}
	for _, c := range []struct{ id, gateway, group, volume string }{
		{"1", "a", "main", "web"}, {"2", "b", "main", "web"}, {"3", "b", "main", "db"}, {"4", "c", "other", "mail"},
	} {
		st.Groups = append(st.Groups, api.Group{
			ID:      c.id,
			Name:    c.group,
			Volumes: []string{c.volume},
			Quota:   &api.Quota{Bytes: 1},
			Gateway: &api.GatewayContact{Name: c.gateway, State: api.GatewaySilent},
		})

		st.Volumes = append(st.Volumes, api.Volume{
			Name:    c.volume,
			GroupID: c.id,
			Chunks:  []api.ChunkCount{{Class: "LargeData"}},
		})
	}

	st.Groups[3].Gateway.State = api.GatewayRevoked
	text, seen := string(exposed(t, st)), make(map[string]bool)
	for line := range strings.Lines(text) {
		series, _, _ := strings.Cut(line, " ")
		if seen[series] && series != "#" {
			t.Errorf("twice: %s", series)
		}
		seen[series] = true
	}

	for _, series := range []string{
		`point_committed{group="a/main"}`, `point_committed{group="2"}`, `point_committed{group="other"}`,
		`volume_size_bytes{volume="a/main/web"}`, `volume_size_bytes{volume="2/web"}`, `volume_size_bytes{volume="db"}`,
		`gateway_silent{gateway="a",group="main",id="1"}`,
	} {
		if !seen["weir_"+series] {
			t.Errorf("no %s", series)
		}
	}

	for _, unknown := range []string{"pending_", "log_", "host_", "wire_", "dirtying_", "replication", "disk_full", `gateway_silent{gateway="c"`} {
		if strings.Contains(text, "weir_"+unknown) {
			t.Errorf("a provider tells of %s", unknown)
		}
	}
}
