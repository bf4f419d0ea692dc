package vm

import (
	"testing"

	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
)

// libvirt stops QEMU's NBD server while the round connects to the next export. QEMU must keep serving the guest.
//
//weir:full-only
func TestJobAbortedDuringHandshake(t *testing.T) {
	r := newRig(t, vmtest.Options{Libvirt: virttest.Start(t)})
	r.round("hda", "hdb")
	for i := range byte(20) {
		r.write(0, int64(i)<<20, 4096, i+1)
		r.write(1, int64(i)<<20, 4096, i+1)
		r.during = func() { r.Libvirt.Virsh(t, "domjobabort", r.Name) }
		r.fails("backup job ended")
		r.checkNoBackup()
		r.round()
	}
}
