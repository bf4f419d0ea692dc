package appliance

import (
	"errors"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// A failback relies on rpc.ErrUnknown to recognize a point that retention has just deleted.
func TestPinOfDeletedPoint(t *testing.T) {
	s := start(t, api.RoleAll, testConfig(t))
	defer stop(t, s)
	id := s.main().Path.ID()
	gone := ident.Point{Group: id, Timeline: ident.Timeline{UUID: ident.NewUUID()}, End: 999}
	if _, err := s.pins.Pin(t.Context(), "a failback", rpc.FromPoint(gone)); !errors.Is(err, rpc.ErrUnknown) {
		t.Errorf("pinning a point that is gone: %v", err)
	}
}
