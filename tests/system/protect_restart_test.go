package system

import (
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/tests/testenv"
)

// No round is due when the VM starts, so only libvirt's event can add the bitmaps.
//
//weir:extra
func TestVMRestartCostsOneRead(t *testing.T) {
	p := newProtectedVM(t, testContext(t, 5*time.Minute), vmtest.Options{Libvirt: virttest.Start(t), Size: 16 << 20})
	p.protect("web", "--every", "1h", "--local-copy", "none")
	p.awaitFirstCopy()
	p.write(10)
	p.Stop()
	p.checkSnapshot("off")
	p.Start()
	testenv.Until(t, "both disks have a bitmap", func() bool { return strings.Count(strings.Join(p.Bitmaps(), " "), "-start") == 2 })
	p.write(3)
	p.checkSnapshot("started")

	if last := p.status().Last; last.Written != 3*64<<10 || last.Compare != "" {
		t.Errorf("the round after the start was %+v, want only the three changed chunks", last)
	}

	p.stopAndCheckSource()
}
