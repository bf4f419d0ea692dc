package failover

import (
	"slices"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// noClones is a node whose clones have been deleted.
type noClones struct{ Clones }

func (noClones) Destination(string) *api.MigrationClone { return nil }

// The fixture is what release 0.3.0 stores for a failover to an earlier point
// (docs/dev/formats/recovery.md). It applies only to its own term.
func TestStoredFailover(t *testing.T) {
	id, err := ident.ParseUUID("01010101-0101-0101-0101-010101010101")
	if err != nil {
		t.Fatal(err)
	}

	nobody := chain.FailedOver(ident.GroupID{UUID: id})
	site, g := standbySite{data: "testdata/0.3.0", clones: noClones{}}, &rpc.GroupStatus{
		Group:   id[:],
		Gateway: nobody[:],
		Term:    2,
	}

	got, err := site.plan(g, api.FailoverRequest{})
	if err != nil || got.State != api.FailoverDone || got.Point.End != 4711 || got.Loss.Seconds != 3 || !slices.Equal(got.Lacking, []string{"swap"}) || !slices.Equal(got.Changed, []string{"log"}) {
		t.Fatalf("%+v, %v", got, err)
	}
	if c := got.Clone; !c.Filled || len(c.Volumes) != 1 || c.Volumes[0].Volume != "db" || c.Volumes[0].Place != "/srv/standby/db.failover-01010101.img" {
		t.Errorf("%+v", c)
	}

	g.Term++
	if got, err := site.plan(g, api.FailoverRequest{}); err != nil || got.State != api.FailoverFenced || got.Clone != nil || got.Loss.Known {
		t.Errorf("a later failover: %+v, %v", got, err)
	}
}

// The fixture has the members of a reservation as release 0.7.0 stores them.
func TestStoredReservation(t *testing.T) {
	id, err := ident.ParseUUID("2e95123b-d7a4-4fde-b55e-2c649fc2afdb")
	if err != nil {
		t.Fatal(err)
	}
	f := &failover{site: standbySite{data: "testdata/0.7.0"}, group: &rpc.GroupStatus{Group: id[:]}}
	if got := f.reservation(2).Disks["/dev/standby/ds"]; got.Point.End != 4711 || got.Size != 8<<20 || got.Mark != "/dev/standby/ds 2048" {
		t.Errorf("%+v", got)
	}
	if got := f.reservation(3); len(got.Disks) > 0 {
		t.Errorf("a later failover: %+v", got)
	}
}
