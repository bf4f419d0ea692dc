package system

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// recipe returns the lines that weir volume attach prints for the machine whose heading begins with
// on.
func recipe(t *testing.T, d *harness.Daemon, volume, on string) []string {
	t.Helper()
	return wholeRecipe(t, d, volume, on).Lines
}

// wholeRecipe is like recipe, and also has the commands that mount and detach.
func wholeRecipe(t *testing.T, d *harness.Daemon, volume, on string) api.AttachRecipe {
	t.Helper()
	var steps api.AttachSteps
	if err := json.Unmarshal([]byte(weir(t, testContext(t, time.Minute), d, "volume", "attach", volume, "--json")), &steps); err != nil {
		t.Fatal(err)
	}
	return findRecipe(t, steps, on)
}

func findRecipe(t *testing.T, steps api.AttachSteps, on string) api.AttachRecipe {
	t.Helper()
	i := slices.IndexFunc(steps.Steps, func(r api.AttachRecipe) bool { return strings.HasPrefix(r.On, on) })
	if i < 0 {
		t.Fatalf("nothing is printed for %s: %+v", on, steps)
	}
	return steps.Steps[i]
}

// shellFunction defines a function for a guest's script. A guest reaches the loopback address of
// this machine at 10.0.2.2.
func shellFunction(name string, lines []string) string {
	return name + "() {\n" + strings.ReplaceAll(strings.Join(lines, "\n"), "127.0.0.1", "10.0.2.2") + "\n}\n"
}

// guestLogin defines the functions iscsi_attach and iscsi_detach with the printed steps for
// open-iscsi.
func guestLogin(t *testing.T, d *harness.Daemon, volume string) string {
	t.Helper()
	r := wholeRecipe(t, d, volume, "Linux over iSCSI")
	return shellFunction("iscsi_attach", r.Lines) + shellFunction("iscsi_detach", r.Detach)
}

// qemuNBDOptions returns the printed options of QEMU's NBD driver, for qemu-img and qemu-io.
func qemuNBDOptions(t *testing.T, d *harness.Daemon, volume string) string {
	t.Helper()
	return regexp.MustCompile(`driver=nbd,[^'\s]*`).FindString(recipe(t, d, volume, "QEMU")[0])
}

// qemuNodeName returns the name of the block node that printed options define.
func qemuNodeName(options string) string {
	_, rest, _ := strings.Cut(options, "node-name=")
	name, _, _ := strings.Cut(rest, ",")
	return name
}

// readDisksInQEMU starts one QEMU with the printed options of all disks, and reads from each of them.
func readDisksInQEMU(t *testing.T, shell func(script string) string, disks ...string) {
	t.Helper()
	var reads string
	for _, options := range disks {
		reads += `echo 'qemu-io ` + qemuNodeName(options) + ` "read 0 4k"'; `
	}

	out := shell("(" + reads + "echo quit) | qemu-system-x86_64 -m 64 -display none -S -monitor stdio " + strings.Join(disks, " "))
	if n := strings.Count(out, "read 4096/4096 bytes"); n != len(disks) {
		t.Errorf("QEMU has read %d of %d disks:\n%s", n, len(disks), out)
	}
}

// One QEMU starts with the printed options of several disks: over TCP, over TLS with Weir's
// generated certificates, and over a Unix socket whose path contains shell metacharacters.
//
//weir:extra
func TestPrintedOptionsOfQEMU(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64")
	ctx := testContext(t, 5*time.Minute)
	home, odd := t.TempDir(), filepath.Join(t.TempDir(), "it's a $HOME")
	if err := os.Mkdir(odd, 0o700); err != nil {
		t.Fatal(err)
	}

	for name, flags := range map[string][]string{
		"TCP":    nil,
		"TLS":    {"--nbd-tls", "require"},
		"socket": {"--nbd", "unix:" + filepath.Join(odd, "s")},
	} {
		t.Run(name, func(t *testing.T) {
			d := start(t, ctx, upSpec(t, append([]string{"--volume", "v_1:16M"}, flags...)...))
			weir(t, ctx, d, "volume", "create", "big", "16M", "--block-size", "4096")
			weir(t, ctx, d, "snapshot", "create", "v_1@one")

			if name == "TLS" {
				pki := filepath.Join(home, ".pki", "libnbd")
				ca, err := os.ReadFile(filepath.Join(d.Data, "nbd-tls", "ca.crt"))
				if err == nil {
					err = os.MkdirAll(pki, 0o700)
				}
				if err == nil {
					err = os.WriteFile(filepath.Join(pki, "ca-cert.pem"), ca, 0o600)
				}
				if err != nil {
					t.Fatal(err)
				}
			}

			var options []string
			for _, export := range []string{"v_1", "big", "v_1@one"} {
				options = append(options, recipe(t, d, export, "QEMU")[0])
			}
			readDisksInQEMU(t, func(script string) string { return run(t, ctx, "env", "HOME="+home, "sh", "-ec", script) }, options...)
		})
	}
}

// The printed commands attach volumes to a Linux kernel over iSCSI with no, one-way and mutual
// CHAP, and also attach a point. The guest reaches this machine at 10.0.2.2.
//
//weir:full-only
func TestPrintedCommandsOfLinux(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64", "iscsid", "busybox")
	testenv.NeedRoot(t, "mount file systems")
	ctx := testContext(t, 10*time.Minute)
	addr := testenv.Address(t)
	_, port, _ := net.SplitHostPort(addr)
	spec := upSpec(t, "--volume", "plain:16M", "--volume", "one:16M", "--volume", "safe_1:16M", "--iscsi", addr, "--iscsi-portals", "10.0.2.2:"+port)
	d := start(t, ctx, spec)

	secrets := t.TempDir()
	for name, secret := range map[string]string{"alice": chapSecret, "gateway": targetSecret} {
		if err := os.WriteFile(filepath.Join(secrets, name), []byte(secret+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	weir(t, ctx, d, "volume", "access", "set", "safe_1", "--user", "alice="+filepath.Join(secrets, "alice"), "--mutual", "gateway="+filepath.Join(secrets, "gateway"))
	weir(t, ctx, d, "volume", "access", "set", "one", "--user", "alice="+filepath.Join(secrets, "alice"))
	weir(t, ctx, d, "snapshot", "create", "safe_1@before_2")

	var script strings.Builder
	fmt.Fprintf(&script, "export XDG_CACHE_HOME=/tmp\ncd /tmp\niscsid\nprintf '%%s\\n' '%s' >alice.secret\nprintf '%%s\\n' '%s' >gateway.secret\n", chapSecret, targetSecret)
	for _, v := range []string{"plain", "one", "safe_1", "safe_1@before_2"} {
		fmt.Fprintf(&script, "%s\n", strings.Join(recipe(t, d, v, "Linux over iSCSI"), "\n"))
	}

	script.WriteString(`
i=0
until [ "$(cat /sys/block/sd*/size 2>/dev/null | grep -c 32768)" = 4 ]; do i=$((i+1)); [ $i -lt 600 ]; sleep 0.1; done
for d in /sys/block/sd*; do
	dd if=/dev/${d##*/} of=/dev/null bs=4k count=1 2>/dev/null
	[ "$(cat $d/ro)" = 1 ] || { dd if=/dev/zero of=/dev/${d##*/} bs=4k count=1 conv=fsync 2>/dev/null; echo "wrote over iSCSI"; }
done
iscsiadm -m node --logoutall=all >/dev/null
iscsiadm -m node --loginall=automatic >/dev/null # as at the next boot
echo "sessions: $(iscsiadm -m session | wc -l)"
iscsiadm -m node --logoutall=all >/dev/null
`)

	image := imageOf(t, ctx, guest.Default)
	out, err := image.Run(ctx, guest.Config{Output: &progressLog{t: t, source: "guest"}, Script: script.String()})
	if err != nil {
		t.Fatalf("%v\n%s\n%s", err, out, script.String())
	}
	if strings.Count(out, "wrote over iSCSI") != 3 || !strings.Contains(out, "sessions: 3") {
		t.Errorf("the guest said:\n%s", out)
	}
}
