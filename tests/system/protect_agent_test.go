package system

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// A Linux guest boots during a round, and libvirt must reach its agent afterwards. The gateway is
// stopped during the boot, so that the round's backup job lasts long enough.
//
//weir:full-only
func TestGuestAgentStartsDuringARound(t *testing.T) {
	testenv.Need(t, guest.DiskTools...)
	s := startFailbackSites(t, testContext(t, 10*time.Minute), nil)
	root, err := harness.Root()
	s.must(err)
	boot, data, libvirt := filepath.Join(s.dir, "boot.raw"), filepath.Join(s.dir, "data.qcow2"), s.home.libvirt
	s.must(guest.Disk{}.Build(s.ctx, filepath.Join(root, "build", "guest"), boot))
	run(t, s.ctx, "qemu-img", "create", "-f", "qcow2", data, "1M")
	libvirt.Define(t, fmt.Sprintf(lifecycleDomain, boot, data))
	libvirt.Virsh(t, "start", "db", "--paused")
	s.protect(s.home, "db")

	inBackup := func() bool { return strings.Contains(libvirt.Virsh(t, "domjobinfo", "db"), "Backup") }
	testenv.Until(t, "a backup job runs", inBackup)
	s.must(syscall.Kill(s.home.PID(), syscall.SIGSTOP))
	defer syscall.Kill(s.home.PID(), syscall.SIGCONT)

	libvirt.Virsh(t, "resume", "db")

	testenv.Until(t, "the agent has opened its port", func() bool {
		type chardev struct {
			Label string
			Open  bool `json:"frontend-open"`
		}
		var reply struct{ Return []chardev }
		s.must(json.Unmarshal([]byte(libvirt.Virsh(t, "qemu-monitor-command", "db", `{"execute":"query-chardev"}`)), &reply))
		return slices.Contains(reply.Return, chardev{Label: "charchannel0", Open: true})
	})

	if !inBackup() {
		t.Fatal("the backup job ended before the agent started")
	}

	testenv.Progress(t, "the guest has booted")

	s.must(syscall.Kill(s.home.PID(), syscall.SIGCONT))
	testenv.Eventually(t, "libvirt reaches the agent", func() error {
		_, err := libvirt.TryVirsh("qemu-agent-command", "db", `{"execute":"guest-ping"}`)
		return err
	})
}
