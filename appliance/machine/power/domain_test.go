package power

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/tests/testenv"
)

func TestShutdownKeepsQEMU(t *testing.T) {
	must := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}

	ctx, host := t.Context(), virttest.Start(t)
	d, image := Domain{Libvirt: host.URI, UUID: "0123456789abcdef0123456789abcdef"}, filepath.Join(host.Dir, "disk")
	must(os.WriteFile(image, append(vmtest.BootSector(), make([]byte, 4<<20-512)...), 0o600))
	host.Define(t, fmt.Sprintf(`<domain type='qemu'><name>web</name><uuid>%s</uuid><memory unit='MiB'>32</memory><os><type>hvm</type></os><features><acpi/></features>
<devices><disk type='file'><source file='%s'/><target dev='vda'/></disk></devices></domain>`, d.UUID, image))
	must(d.Start(ctx))
	pid := host.PID(t, "web")
	must(d.Halt(ctx))

	shutdowns := func() byte {
		content, err := os.ReadFile(image)
		must(err)
		return content[vmtest.ShutdownCounter]
	}

	if state := host.Virsh(t, "domstate", "web"); state != "paused" || host.PID(t, "web") != pid || shutdowns() != 1 {
		t.Fatalf("the VM is %s after %d shutdowns, or has a new process", state, shutdowns())
	}
	if d.Undefine(ctx) == nil {
		t.Error("a VM that is on was undefined")
	}

	runAgain := func() error {
		for shutdowns() == 1 { // the firmware itself resets the machine once more
			must(d.Start(ctx))
			must(d.Halt(ctx))
		}
		return nil
	}

	if d.OffAfter(ctx, runAgain) == nil {
		t.Fatal("the VM was powered off although it has written during the read")
	}

	must(d.OffAfter(ctx, func() error { return nil }))
	testenv.Until(t, "the VM is off", func() bool { return host.Virsh(t, "domstate", "web") == "shut off" })
	must(d.OffAfter(ctx, func() error { return nil }))
	must(d.Undefine(ctx))
	must(d.Undefine(ctx))
}
