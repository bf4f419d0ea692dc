package failback

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/admin/api"
)

//weir:full-only
func TestLastRoundThatOutlastsThePatience(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, nil)
		s.locked(func() { s.vms["db"].sealTime = patience + time.Minute })
		s.begin("first", shop)
		s.authorize("gw1", "gw2")
		run := s.awaitEnd()
		s.expect(run.Stage == api.StageDone, "%+v", run)
	})
}
