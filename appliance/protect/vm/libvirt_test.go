package vm

import (
	"errors"
	"testing"

	"github.com/digitalocean/go-libvirt"
)

func TestDomainStates(t *testing.T) {
	type flags struct{ running, paused, shutDown, gone bool }
	for _, c := range []struct {
		state  libvirt.DomainState
		reason int32
		want   flags
	}{
		{libvirt.DomainRunning, int32(libvirt.DomainRunningBooted), flags{running: true}},
		{libvirt.DomainRunning, int32(libvirt.DomainShutoffMigrated), flags{running: true}}, // each state numbers its own reasons
		{libvirt.DomainPaused, int32(libvirt.DomainPausedUser), flags{running: true, paused: true}},
		{libvirt.DomainShutoff, int32(libvirt.DomainShutoffShutdown), flags{shutDown: true}},
		{libvirt.DomainShutoff, int32(libvirt.DomainShutoffCrashed), flags{}},
		{libvirt.DomainShutoff, int32(libvirt.DomainShutoffMigrated), flags{gone: true}},
	} {
		var inv inventory
		err := inv.setState(c.state, c.reason)
		if got := (flags{inv.Running, inv.Paused, inv.ShutDown, errors.Is(err, errMigrated)}); got != c.want {
			t.Errorf("state %d with reason %d: got %+v, want %+v", c.state, c.reason, got, c.want)
		}
	}
}
