package system

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/testenv"
)

// libvirt starts a VM with the printed disk XML, and a write of that VM waits for a gateway
// restart. The test uses the next Debian release's libvirt, which supports <reconnect>, with the
// QEMU driver embedded in virsh so that no daemon is needed.
//
//weir:full-only
func TestPrintedDiskOfLibvirt(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64", "unshare")
	testenv.NeedRoot(t, "mount file systems")

	virsh, root := nextClient(t, "virsh"), t.TempDir()
	put := func(t *testing.T, name, content string) string {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}

	put(t, "etc/qemu.conf", fmt.Sprintf("stdio_handler = \"file\"\nnbd_tls_x509_cert_dir = %q\n", root))

	for name, flags := range map[string][]string{
		"TCP":    {"--nbd", testenv.Address(t)},
		"TLS":    {"--nbd", testenv.Address(t), "--nbd-tls", "require"},
		"socket": {"--nbd", "unix:" + filepath.Join(root, "a&b")},
	} {
		t.Run(name, func(t *testing.T) {
			ctx := testContext(t, 5*time.Minute)
			d := start(t, ctx, upSpec(t, flags...))
			weir(t, ctx, d, "volume", "create", "v_1", "16M", "--block-size", "4096")
			weir(t, ctx, d, "snapshot", "create", "v_1@one")

			if name == "TLS" {
				run(t, ctx, "cp", filepath.Join(d.Data, "nbd-tls", "ca.crt"), filepath.Join(root, "ca-cert.pem"))
			}

			domain := func(volume string) string {
				return put(t, volume+".xml", `<domain type="qemu"><name>m</name><memory unit="MiB">64</memory><os><type arch="x86_64">hvm</type></os><devices>`+
					strings.Join(recipe(t, d, volume, "libvirt"), "\n")+"</devices></domain>")
			}

			// As a non-root user libvirt needs no QEMU account, and the PID namespace ensures that
			// no QEMU outlives it.
			cmd := exec.CommandContext(ctx, "unshare", "--pid", "--kill-child", "--mount-proc", "--map-user=65534", "--map-group=65534",
				"sh", "-c", `"$@"; exit`, "sh", virsh, "-c", "qemu:///embed?root="+root)
			var said strings.Builder
			cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "HOME="+root), &said, &said

			orders, err := cmd.StdinPipe()
			if err == nil {
				err = cmd.Start()
			}
			if err != nil {
				t.Fatal(err)
			}
			defer func() {
				fmt.Fprintln(orders, "destroy m\nquit")
				if err := cmd.Wait(); err != nil || t.Failed() || strings.Contains(said.String(), "error:") {
					t.Errorf("virsh: %v\n%s", err, &said)
				}
			}()

			const write = `qemu-monitor-command --hmp m 'qemu-io -d virtio-disk1/virtio-backend "write 0 4k"'`
			written := func() error {
				if v, err := d.Client.Volume(ctx, "v_1"); err != nil || v.Host.WriteOps == 0 {
					return fmt.Errorf("nothing is written (%v)", err)
				}
				return nil
			}

			fmt.Fprintf(orders, "create --paused %s\ndestroy m\ncreate --paused %s\n%s\n", domain("v_1@one"), domain("v_1"), write)
			testenv.Eventually(t, "the machine writes", written)
			if err := d.Stop(); err != nil {
				t.Fatal(err)
			}

			fmt.Fprintln(orders, write)
			d = start(t, ctx, d.Spec)
			testenv.Eventually(t, "the write that found no gateway comes", written)
		})
	}
}
