package failbackservice

import (
	"testing"

	"github.com/weirstor/weir/appliance/failback"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// An attempt may be interrupted before or after it detaches its temporary disk. The next one must
// recognize that disk in the first case, and add it under another ID in the second.
func TestEachAttemptHasItsOwnTemporaryID(t *testing.T) {
	o, spec := failback.Order{Failback: "run", Group: "group"}, &rpc.Disk{Node: "p1", Place: "/srv/v.img"}
	first, second := temporaryID(o, spec), temporaryID(o, spec)
	if first == second {
		t.Error("two attempts have the same ID")
	}

	for id, want := range map[ident.UUID]bool{
		first:                        true,
		derivedID(o, "p1/srv/v.img"): true, // from a failback that 0.8.0 has begun
		ident.NewUUID():              false,
		temporaryID(o, &rpc.Disk{Node: "p1", Place: "/srv/w.img"}): false,
	} {
		if got := isTemporary(id.String(), second); got != want {
			t.Errorf("isTemporary(%s) = %v", id, got)
		}
	}
}
