package protectservice

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// restored runs the comparison after a restore of disk b to point 7, with a restart before it.
func (r *rig) restored(s *blindSource) (stop func()) {
	r.must(r.compareSoon())
	r.must(r.noteRestored(unverifiedDisk{Point: 7, Only: []string{"b"}}, []string{"b"}))
	r.restart()
	stop = r.run(s, false)
	time.Sleep(time.Minute)
	return stop
}

func (r *rig) advisesRestore() bool {
	return strings.Contains(strings.Join(r.describe().Warnings, " "), "--at 7 --only b --stop")
}

func (r *rig) loseTracking() { r.must(r.change(func(rec *record) { rec.forget("", "a restart") })) }

func TestRestoredPointIsTheTruth(t *testing.T) {
	damaged := func(r *rig) *blindSource {
		s := newBlindSource()
		good := s.content(1)
		s.change(1, diskBytes-1)
		r.restored(s)()
		r.restart()
		last := r.describe().Last.ID
		r.run(s, false)
		time.Sleep(time.Hour)
		r.expect(r.advisesRestore() && len(r.Suspect()) == 0, "the copy is blamed")
		r.expect(r.describe().Last.ID != last && !r.describe().Failing(), "the tracked changes are not copied")
		r.expect(r.verify().Damaged, "a verification hides the damage")
		r.fails(api.ErrDiffers, r.PrepareCutover(r.t.Context(), quiet))
		r.loseTracking()
		time.Sleep(5 * time.Minute)
		r.expect(bytes.Equal(r.content("b"), good), "the damage was copied")
		return s
	}

	cases{
		"equal": func(r *rig) {
			r.restored(newBlindSource())
			r.expect(len(r.checks.Load().Unverified) == 0, "the point stays pinned")
		},
		"damaged and restored again": func(r *rig) {
			damaged(r)
			r.must(r.noteRestored(unverifiedDisk{Only: []string{"a"}}, nil))
			r.expect(r.advisesRestore(), "the restore of another disk ends the alert")
			r.must(r.noteRestored(unverifiedDisk{}, nil))
			r.expect(!r.advisesRestore(), "the alert outlasts the repair")
		},
		"damaged and accepted": func(r *rig) {
			s := damaged(r)
			r.must(r.stop())
			time.Sleep(5 * time.Minute)
			r.must(r.protect(true))
			r.run(s, false)
			time.Sleep(time.Minute)
			r.equals(s)
		},
		"tracking lost": func(r *rig) {
			r.loseTracking()
			r.restored(newBlindSource())
			r.expect(r.advisesRestore(), "a full read counts as a verification")
			r.expect(r.verify().Equal && len(r.checks.Load().Unverified) == 0, "the advice does not end the alert")
		},
	}.run(t, protected)
}
