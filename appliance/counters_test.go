package appliance

import (
	"reflect"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/testenv"
)

// The cheap counters that the web pages sample each second agree with the full status.
func TestCountersAreThoseOfTheStatus(t *testing.T) {
	s := start(t, api.RoleAll, withGroups(testConfig(t)))
	defer stop(t, s)

	put(t, s, "web", blockOf(1), 0)
	hasBlock(t, s, "web", 1)
	ending(t, nil)(s.points.CreateSnapshot(t.Context(), "shop", "noon"))

	testenv.Until(t, "counters that are those of the status", func() bool {
		var want api.Status
		st, got := s.overview.Status(), s.overview.Counters()
		for _, g := range st.Groups {
			want.Groups = append(want.Groups, api.Group{ID: g.ID, Wire: api.Wire{HostBytes: g.Wire.HostBytes, SentBytes: g.Wire.SentBytes}})
		}

		for _, v := range st.Volumes {
			for i, l := range v.Latency {
				v.Latency[i] = api.Latency{Operation: l.Operation, Ops: l.Ops, Seconds: l.Seconds}
			}
			want.Volumes = append(want.Volumes, api.Volume{
				ID:      v.ID,
				Host:    v.Host,
				Chunks:  v.Chunks,
				Latency: v.Latency,
			})
		}

		return got.Cluster != nil && len(got.Volumes) == 3 && len(got.Volumes[2].Chunks) > 0 &&
			reflect.DeepEqual(got.Groups, want.Groups) && reflect.DeepEqual(got.Volumes, want.Volumes)
	})
}
