package machineservice

import (
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

// carryPower completes the power state of a newly observed home from the recorded one, which
// outlasts a restart of the gateway.
func carryPower(home, recorded *rpc.MachineHome, now time.Time) {
	switch {
	case home.Power == "" || home.Power == recorded.GetPower():
		home.Power, home.Stopped = recorded.GetPower(), recorded.GetStopped()
	case recorded.GetPower() == api.PowerRunning:
		home.Stopped = now.UnixNano()
	}
}
