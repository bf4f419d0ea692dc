package group

import (
	"encoding/json"
	"errors"
	"os"
	"testing"

	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

func TestOutdatedMarkFormat(t *testing.T) {
	var record Record
	fixture, err := os.ReadFile("testdata/outdated-0.7.0.json")
	if err := errors.Join(err, json.Unmarshal(fixture, &record)); err != nil {
		t.Fatal(err)
	}
	if !record.markedOutdated() || !errors.Is(record.ReadOnly.err(), ErrMoved) {
		t.Errorf("got %+v", record.ReadOnly)
	}
}

func TestGivenAway(t *testing.T) {
	self, migration, other := ident.NewUUID(), ident.NewUUID(), ident.NewUUID()
	g := &Group{Proc: &daemon.Process{CertName: "gw1"}, Shared: &Shared{GatewayID: self}}
	status := func(holder ident.UUID, chosen string) *rpc.GroupStatus {
		return &rpc.GroupStatus{Gateway: holder[:], Machine: &rpc.MachineRecord{Live: &rpc.MachinePlace{Gateway: chosen}}}
	}

	for name, c := range map[string]struct {
		seen *rpc.GroupStatus
		want bool
	}{
		"the cluster does not answer":     {nil, false},
		"the fence has not arrived":       {status(self, ""), false},
		"the cutover holds the group":     {status(migration, ""), false},
		"this gateway served it before":   {status(migration, "gw1"), false},
		"another gateway has been chosen": {status(migration, "gw2"), true},
		"another gateway has taken it":    {status(other, ""), true},
	} {
		if got := g.givenAway(c.seen, migration.String()); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
