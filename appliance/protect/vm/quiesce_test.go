package vm

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/tests/testenv"
)

// A guest that ignores the power button keeps running, and a rollback brings every other one back.
//
//weir:extra
func TestQuiesceShutsTheGuestDown(t *testing.T) {
	deaf := vmtest.BootSector()
	copy(deaf, []byte{0xf4, 0xeb, 0xfd}) // halt forever

	host := virttest.Start(t)
	for i, c := range []struct {
		name, onReboot string
		guest          []byte
		patience       time.Duration
		state          string
		shutdowns      byte
	}{
		{"usual", "restart", vmtest.BootSector(), shutdownPatience, "paused", 1},
		{"exiting", "destroy", vmtest.BootSector(), shutdownPatience, "shut off", 1},
		{"deaf", "restart", deaf, 4 * time.Second, "running", 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := &rig{t: t}
			config := Config{Owner: "0123abcd", Libvirt: host.URI, UUID: fmt.Sprintf("%032x", i+1)}
			image := filepath.Join(host.Dir, c.name)
			r.must(os.WriteFile(image, append(c.guest, make([]byte, 4<<20-512)...), 0o600))
			host.Define(t, fmt.Sprintf(`<domain type='qemu'><name>%s</name><uuid>%s</uuid><memory unit='MiB'>32</memory>
<os><type>hvm</type></os><features><acpi/></features><on_reboot>%s</on_reboot>
<devices><disk type='file'><source file='%s'/><target dev='vda'/></disk></devices></domain>`, c.name, config.UUID, c.onReboot, image))
			host.Virsh(t, "start", c.name)
			defer host.Virsh(t, "destroy", c.name)
			testenv.Until(t, "the guest has booted", func() bool {
				return !strings.Contains(host.Virsh(t, "domblkstat", c.name), "rd_req 0")
			})

			source := NewSource(c.name, config, durable.Files{}, t.TempDir(), slog.New(slog.DiscardHandler))
			source.patience = c.patience
			if err := source.Quiesce(t.Context()); c.shutdowns > 0 {
				r.must(err)
			} else if err == nil || !strings.Contains(api.TextWithAdvice(err), "suspend") {
				t.Errorf("Quiesce of a guest that keeps running: %v", err)
			}

			content, err := os.ReadFile(image)
			r.must(err)
			if state := host.Virsh(t, "domstate", c.name); state != c.state || content[vmtest.ShutdownCounter] != c.shutdowns {
				t.Errorf("the VM is %s after %d shutdowns", state, content[vmtest.ShutdownCounter])
			}

			r.must(source.Resume(t.Context()))
			if state := host.Virsh(t, "domstate", c.name); state != "running" {
				t.Errorf("after the rollback, the VM is %s", state)
			}
		})
	}
}
