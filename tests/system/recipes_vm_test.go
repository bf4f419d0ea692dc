package system

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// vmHost runs printed steps in bash, beside a gateway with the volumes v and other.
type vmHost struct {
	t       *testing.T
	ctx     context.Context
	dir     string
	gateway *harness.Daemon
	libvirt string // URI
}

// newVMHost starts the gateway. With chap, v needs an initiator name and a secret, which closes
// NBD.
func newVMHost(t *testing.T, chap bool) *vmHost {
	testenv.Need(t, "qemu-system-x86_64", "bash")
	h := &vmHost{t: t, ctx: testContext(t, 5*time.Minute), dir: t.TempDir()}
	h.gateway = start(t, h.ctx, upSpec(t, "--volume", "v:16M", "--volume", "other:16M", "--nbd", testenv.Address(t), "--iscsi", testenv.Address(t)))
	if chap {
		weir(t, h.ctx, h.gateway, "volume", "access", "set", "v", "--initiator", "iqn.2026-11.example:kvm1", "--user", "alice="+h.file("secret", chapSecret))
	}
	return h
}

func (h *vmHost) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h *vmHost) file(name, text string) string {
	path := filepath.Join(h.dir, name)
	h.must(os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (h *vmHost) bash(lines ...string) string {
	h.t.Helper()
	return run(h.t, h.ctx, "env", "-C", h.dir, "LIBVIRT_DEFAULT_URI="+h.libvirt, "bash", "-ec", strings.Join(lines, "\n"))
}

// recipe returns a recipe for v, and saves its secret as the volume's page shows it.
func (h *vmHost) recipe(on string) api.AttachRecipe {
	r := wholeRecipe(h.t, h.gateway, "v", on)
	if r.SaveSecret != "" {
		h.bash(strings.Replace(r.SaveSecret, "SECRET", "'"+chapSecret+"'", 1))
	}
	return r
}

// awaitSessions waits until exactly the given volumes are attached.
func (h *vmHost) awaitSessions(volumes ...string) {
	h.t.Helper()
	testenv.Eventually(h.t, fmt.Sprint("sessions at ", volumes), func() error {
		list, err := h.gateway.Client.Sessions(h.ctx)
		if err == nil && !slices.EqualFunc(list, volumes, func(s api.Session, volume string) bool { return s.Volume == volume }) {
			err = fmt.Errorf("%+v", list)
		}
		return err
	})
}

// writeThroughRestart kills the gateway, starts a write, and starts the gateway again. The write
// must arrive.
func (h *vmHost) writeThroughRestart(begin func(command string)) {
	h.t.Helper()
	h.awaitSessions("v")
	h.must(h.gateway.Kill())
	begin("write -P 0x5a 0 4k")
	time.Sleep(2 * time.Second) // the length of the outage
	h.gateway = start(h.t, h.ctx, h.gateway.Spec)

	testenv.Eventually(h.t, "the write arrives", func() error {
		list, err := h.gateway.Client.Sessions(h.ctx)
		if err == nil && (len(list) != 1 || list[0].WrittenBytes != 4096) {
			err = fmt.Errorf("%+v", list)
		}
		return err
	})
}

// One QEMU starts with the printed options of two volumes that each need a CHAP secret.
//
//weir:extra
func TestPrintedSecretsOfQEMU(t *testing.T) {
	h := newVMHost(t, true)
	weir(t, h.ctx, h.gateway, "volume", "access", "set", "other", "--initiator", "iqn.2026-11.example:kvm1", "--user", "alice="+h.file("secret", chapSecret))

	first, second := h.recipe("QEMU").Lines[0], recipe(t, h.gateway, "other", "QEMU")[0]
	wants(t, first, "password-secret=")
	wants(t, second, "password-secret=")
	readDisksInQEMU(t, func(script string) string { return h.bash(script) }, first, second)
}

// With the printed options, QEMU attaches one volume, and a write waits while the gateway restarts.
// The printed commands detach it.
//
//weir:extra
func TestPrintedStepsOfQEMU(t *testing.T) {
	for protocol, chap := range map[string]bool{"NBD": false, "iSCSI": true} {
		t.Run(protocol, func(t *testing.T) {
			h := newVMHost(t, chap)
			r := h.recipe("QEMU")
			wants(t, r.Lines[0], "driver="+strings.ToLower(protocol))
			qemu := exec.CommandContext(h.ctx, "bash", "-c", "exec qemu-system-x86_64 -m 64 -display none -S -monitor stdio "+r.Lines[0])
			var said bytes.Buffer
			qemu.Dir, qemu.Stdout, qemu.Stderr = h.dir, &said, &said
			monitor, err := qemu.StdinPipe()
			h.must(err)
			h.must(qemu.Start())
			defer func() {
				_ = qemu.Process.Kill()
				_ = qemu.Wait()
				t.Log(said.String())
			}()

			enter := func(line string) {
				_, err := fmt.Fprintln(monitor, line)
				h.must(err)
			}

			enter(`pmemsave 0 1 "started"`) // the monitor runs it once QEMU has opened the disk
			testenv.Eventually(t, "QEMU has started", func() error {
				_, err := os.Stat(filepath.Join(h.dir, "started"))
				return err
			})

			h.writeThroughRestart(func(command string) {
				enter(`qemu-io -d /machine/peripheral/` + qemuNodeName(r.Lines[0]) + `-disk/virtio-backend "` + command + `"`)
			})

			removeDevice, closeDisk := r.Detach[1], r.Detach[2] // the first line is a comment
			enter(removeDevice)
			enter("system_reset") // completes the removal, which no guest acknowledges here

			testenv.Eventually(t, "QEMU has closed the disk", func() error {
				enter(closeDisk) // QEMU refuses it until the removal is complete
				list, err := h.gateway.Client.Sessions(h.ctx)
				if err == nil && len(list) > 0 {
					err = fmt.Errorf("%+v", list)
				}
				return err
			})

			enter("quit")
			h.must(qemu.Wait())
			wants(t, said.String(), "wrote 4096/4096 bytes")
		})
	}
}

// The same holds for libvirt over iSCSI, with and without a secret. The installed libvirt is too
// old to reconnect over NBD.
//
//weir:extra
func TestPrintedStepsOfLibvirt(t *testing.T) {
	host := virttest.Start(t, "")
	for _, chap := range []bool{false, true} {
		h := newVMHost(t, chap)
		h.libvirt = host.URI
		var secret api.AttachRecipe
		if chap {
			secret = h.recipe("libvirt's CHAP secret")
			h.bash(slices.Repeat(secret.Lines, 2)...)
		}

		r := h.recipe("libvirt over iSCSI")
		host.Virsh(t, "define", "--validate", h.file("domain.xml", `<domain type="qemu"><name>DOMAIN</name><memory unit="MiB">64</memory>
			<os><type arch="x86_64">hvm</type></os><devices>`+strings.Join(r.Lines, "\n")+`</devices></domain>`))
		host.Virsh(t, "start", "--paused", "DOMAIN")

		written := make(chan error, 1)
		h.writeThroughRestart(func(command string) {
			go func() {
				_, err := host.TryVirsh("qemu-monitor-command", "DOMAIN", "--hmp", `qemu-io -d /machine/peripheral/virtio-disk1/virtio-backend "`+command+`"`)
				written <- err
			}()
		})

		h.must(<-written)
		host.Virsh(t, "destroy", "DOMAIN") // no guest acknowledges the removal of a disk here
		h.bash(slices.Repeat(slices.Concat(r.Detach, secret.Detach), 2)...)
		h.awaitSessions()

		if left := host.Virsh(t, "dumpxml", "DOMAIN") + host.Virsh(t, "secret-list"); strings.Contains(left, "iscsi") {
			t.Errorf("the disk or its secret is left:\n%s", left)
		}

		host.Virsh(t, "undefine", "DOMAIN")
	}
}
