package describe

import (
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

// Power returns the value of api.MachineStatus.Power.
func Power(m *rpc.MachineRecord) string {
	switch live, home := m.GetLive(), m.GetHome().GetPower(); {
	case live.GetRunning():
		return api.PowerRunning
	case live.GetDomain() != "":
		return api.PowerOff
	case live == nil && (home == api.PowerRunning || home == api.PowerOff):
		return home
	}
	return ""
}
