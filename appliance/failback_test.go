package appliance

import (
	"context"
	"errors"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
)

// A failback relies on rpc.ErrUnknown to recognize a point that retention has just deleted.
func TestPinOfDeletedPoint(t *testing.T) {
	s := start(t, api.RoleAll, testConfig(t))
	defer stop(t, s)
	id := s.main().path.ID()
	gone := ident.Point{Group: id, Timeline: ident.Timeline{UUID: ident.NewUUID()}, End: 999}
	if _, err := s.pins.keep(t.Context(), "a failback", rpc.FromPoint(gone)); !errors.Is(err, rpc.ErrUnknown) {
		t.Errorf("pinning a point that is gone: %v", err)
	}
}

// deletedPoints is a cluster whose points are deleted before they can be pinned.
type deletedPoints struct{}

func (deletedPoints) keep(context.Context, string, ...*rpc.Point) (func(), error) {
	return nil, clusterError(rpc.ErrUnknown)
}

// A failback continues if retention deletes the newest point before the failback has pinned it.
func TestFailbackOutlivesAPoint(t *testing.T) {
	id := ident.GroupID{UUID: ident.NewUUID()}
	f := &failback{g: &group{}, pins: deletedPoints{}, from: id, standby: replicate.NewFilling(replicate.RestoreOptions{Group: id})}
	gone := replicate.Head{Point: ident.Point{Group: id, Timeline: ident.Timeline{UUID: ident.NewUUID()}, End: 999}}
	if err := f.round(t.Context(), gone); err != nil || f.describe().Rounds != 0 {
		t.Errorf("%v, %+v", err, f.describe())
	}
}
