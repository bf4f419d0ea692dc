package vmservice

import (
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm"
	_ "github.com/weirstor/weir/tests/testenv"
)

// A VM stops between the listing of a pass and its inspection, and runs again in the next pass. If
// it stayed recorded as off, a failover might not start it.
//
//weir:extra
func TestHomeOfAVMThatRestartsDuringAPass(t *testing.T) {
	const uuid = "0123456789abcdef0123456789abcdef"
	host := virttest.Start(t)
	host.Define(t, "<domain type='qemu'><name>web</name><uuid>"+uuid+"</uuid><memory unit='MiB'>32</memory><os><type>hvm</type></os></domain>")

	s := New(&daemon.Process{}, nil, nil, nil)
	listed := vm.Presence{Domain: vm.Domain{Name: "web", UUID: uuid}, State: vm.Running}
	expect := func(power string) {
		t.Helper()
		s.refreshHome(t.Context(), "web", vm.Config{Libvirt: host.URI, UUID: uuid}, listed)
		if got := s.Home("web").GetPower(); got != power {
			t.Fatalf("the power state is %q, want %q", got, power)
		}
	}

	expect(api.PowerOff)
	host.Virsh(t, "start", "web")
	expect(api.PowerRunning)
}
