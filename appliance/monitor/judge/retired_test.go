package judge

import (
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/replicate/rpc"
)

// The node of a standby disk is down, which keeps a retirement from freeing the machine's space.
func TestStalledRetirementNamesItsObstacle(t *testing.T) {
	now := time.Unix(1e9, 0)
	retired := &rpc.MachineRecord{
		Name:       "web",
		Kind:       "vm",
		Retirement: &rpc.Retirement{Since: now.Add(-time.Hour).UnixNano()},
	}

	g := &rpc.GroupStatus{Group: testID(1), Name: "web", GatewayName: "gw", Machine: retired}
	disk := &rpc.DiskStatus{State: "failed", Error: "connection refused", Disk: &rpc.Disk{Group: testID(1), Node: "p2"}}
	facts := AllFromCluster(&rpc.StatusReply{Groups: []*rpc.GroupStatus{g}}, []*rpc.DiskStatus{disk}, now)
	first, _, _ := strings.Cut(Machine(facts[0]).Reason, "\n")
	for _, want := range []string{"node p2", "connection refused", "start it or remove it from the cluster"} {
		if !strings.Contains(first, want) {
			t.Errorf("%q is missing in %q", want, first)
		}
	}
}
