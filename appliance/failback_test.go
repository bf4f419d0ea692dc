package appliance

import (
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
)

// TestFailbackOutlivesAPoint: that a point is deleted by rule between the look that found it the newest and its being kept ends no
// failback.
func TestFailbackOutlivesAPoint(t *testing.T) {
	s := start(t, api.RoleAll, testConfig(t))
	defer stop(t, s)
	id := s.main().path.ID()
	f := &failback{g: s.main(), from: id, standby: replicate.NewFilling(replicate.RestoreOptions{Group: id})}
	gone := replicate.Head{Point: ident.Point{Group: id, Timeline: ident.Timeline{UUID: ident.NewUUID()}, End: 999}}
	if err := f.round(t.Context(), gone); err != nil || f.describe().Rounds != 0 {
		t.Errorf("%v, %+v", err, f.describe())
	}
}
