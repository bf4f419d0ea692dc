package protectservice

import (
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestStateWhileTheGroupIsClosed(t *testing.T) {
	check := func(r *rig, want string) {
		r.t.Helper()
		open := r.describe()

		closed, isMachine := describeClosed("web", r.dir, errRefused)
		r.expect(isMachine, "the group is taken for an ordinary one")
		r.expect(closed.State == want, "the state is "+closed.State+", want "+want)
		r.expect(closed.Reason == errRefused.Error(), "the reason is "+closed.Reason)
		r.expect(closed.Leftovers == open.Leftovers, "the leftovers differ from those of the open group")
	}

	cases{
		"an active protection fails": func(r *rig) {
			check(r, api.ProtectionFailing)
		},
		"a stopped one stays stopped": func(r *rig) {
			r.must(r.stop())
			check(r, api.ProtectionStopped)
		},
		"a promoted one stays promoted": func(r *rig) {
			r.refuse("Promoted")
			r.changing.Lock()
			err := r.notePromotionLocked()
			r.changing.Unlock()
			r.must(err)
			check(r, api.ProtectionPromoted)
		},
	}.run(t, protected)
}
