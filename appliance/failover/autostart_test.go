package failover

import (
	"testing"

	"github.com/weirstor/weir/appliance/machine/hypervisor"
)

func TestStoppedMachineIsStartedOrReported(t *testing.T) {
	const failed, forgotten = hypervisor.StartFailed, hypervisor.Forgotten
	for name, c := range map[string]struct {
		machine           stoppedMachine
		reported, started bool
	}{
		"shut down": {stoppedMachine{
			onClone:    true,
			wasRunning: true,
			outage:     "earlier",
		}, false, false},
		"autostart before the node":  {stoppedMachine{cause: failed, onClone: true}, true, true},
		"autostart on standby disks": {stoppedMachine{cause: failed, wasRunning: true}, true, false},
		"started during a restore":   {stoppedMachine{cause: failed, onClone: true, written: true}, true, false},
		"crashed": {stoppedMachine{
			cause:      hypervisor.Crashed,
			onClone:    true,
			wasRunning: true,
		}, true, false},
		"lost with the host":        {stoppedMachine{cause: forgotten, onClone: true, wasRunning: true}, true, true},
		"shut down before the node": {stoppedMachine{cause: forgotten, onClone: true}, false, false},
		"shut down as libvirt stopped": {stoppedMachine{
			cause:      forgotten,
			onClone:    true,
			wasRunning: true,
			watched:    true,
		}, false, false},
		"libvirt forgets a crash": {stoppedMachine{
			cause:   forgotten,
			onClone: true,
			outage:  "crashed",
			watched: true,
		}, true, false},
	} {
		if outage, start := c.machine.decide(); (outage != "") != c.reported || start != c.started {
			t.Errorf("%s: the outage is %q, and the start %t", name, outage, start)
		}
	}
}
