package virttest

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/tests/testenv"
)

const libvirtd = "/usr/sbin/libvirtd"

// Daemon is a running libvirtd.
type Daemon struct {
	// URI is the daemon's address, for virt.Connect and virsh.
	URI string
	// Dir holds the daemon's files. Tests may put disks and sockets there.
	Dir string

	supervisor io.Writer
}

// Dir returns a temporary directory whose path is short enough for Unix sockets, which those of
// t.TempDir are not.
func Dir(t testing.TB) string {
	t.Helper()
	const parentMax = 16 // bytes
	parent := os.TempDir()
	if len(parent) > parentMax {
		parent = "/tmp"
	}

	dir, err := os.MkdirTemp(parent, "v")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// supervisor runs libvirtd until its standard input closes, and then kills the daemon and its
// guests. QEMU detaches from libvirtd, so a test that is killed would otherwise leave it running. A
// line of input restarts the daemon. It names a file, which is removed once the old process has
// ended.
const supervisor = `
again=true
while $again; do
	"$1" </dev/null &
	daemon=$!
	read -r request || again=false
	kill -KILL $daemon
	wait
	rm -f "$request"
done
for file in "$XDG_RUNTIME_DIR"/libvirt/qemu/run/*.pid; do
	[ -f "$file" ] && pid=$(cat "$file") && grep -qF "$HOME" "/proc/$pid/cmdline" && kill -KILL "$pid"
done
`

// asNobody runs a command for root in a user namespace, and without KVM. Guests are emulated, as in
// all other tests, because nested KVM can be present and yet be much slower.
const asNobody = `
if [ -e /dev/kvm ]; then
	install -m 0 /dev/null "$HOME/no-kvm"
	mount --bind "$HOME/no-kvm" /dev/kvm
fi
exec unshare --map-user=65534 --map-group=65534 "$@"
`

// qemuConfig sends the output of QEMU directly to files, because there is no virtlogd. The filter
// makes libvirt read the features of a new guest's processor with two monitor commands instead of
// several hundred, which take most of the processor time of a start.
const qemuConfig = `stdio_handler = "file"
security_driver = "none"
capability_filters = ["cpu-unavailable-features"]
`

// Start starts a daemon. At the end of the test, the daemon and its guests are killed and its files
// are deleted. The settings are further lines for its qemu.conf.
func Start(t testing.TB, settings ...string) *Daemon {
	t.Helper()
	return StartIn(t, Dir(t), settings...)
}

// StartIn is like Start, but uses an existing directory, which may hold the domains of an earlier
// daemon. It does not delete it.
func StartIn(t testing.TB, dir string, settings ...string) *Daemon {
	t.Helper()
	testenv.Need(t, libvirtd, "virsh", "qemu-system-x86_64")
	d, stop, err := Launch(dir, settings...)
	if err != nil {
		testenv.Missing(t, "cannot start libvirtd, which as root needs a user namespace: %v", err)
	}

	t.Cleanup(func() {
		stop()
		if t.Failed() {
			d.logFiles(t)
		}
	})
	d.awaitStart(t)
	return d
}

// Launch is StartIn for a program that is not a test. It does not wait until the daemon accepts
// connections. stop kills the daemon and its guests.
func Launch(dir string, settings ...string) (d *Daemon, stop func(), err error) {
	d = &Daemon{Dir: dir, URI: "qemu+unix:///session?socket=" + filepath.Join(dir, "libvirt", "libvirt-sock")}
	if err := d.writeConfig(settings); err != nil {
		return nil, nil, err
	}

	log, err := os.Create(filepath.Join(dir, "libvirtd.log"))
	if err != nil {
		return nil, nil, err
	}
	defer log.Close()

	cmd := exec.Command("sh", "-c", supervisor, "sh", libvirtd)
	if os.Getuid() == 0 {
		cmd = exec.Command("unshare", append([]string{"--mount", "--propagation", "private", "sh", "-ec", asNobody, "sh"}, cmd.Args...)...)
	}

	cmd.Env = append(d.environment(), "LIBVIRT_LOG_OUTPUTS=3:stderr")
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	lifeline, err := cmd.StdinPipe()
	if err != nil {
		return nil, nil, err
	}

	d.supervisor = lifeline
	stop = func() {
		lifeline.Close()
		cmd.Wait()
	}
	return d, stop, cmd.Start()
}

func (d *Daemon) writeConfig(settings []string) error {
	config := filepath.Join(d.Dir, "c", "libvirt")
	if err := os.MkdirAll(config, 0o700); err != nil {
		return err
	}
	qemu := qemuConfig + strings.Join(settings, "\n") + "\n"
	if err := os.WriteFile(filepath.Join(config, "qemu.conf"), []byte(qemu), 0o600); err != nil {
		return err
	}

	// libvirt migrates VMs only between hosts with different UUIDs.
	var host [16]byte
	rand.Read(host[:])
	return os.WriteFile(filepath.Join(config, "libvirtd.conf"), fmt.Appendf(nil, "host_uuid = \"%x\"\n", host), 0o600)
}

// Restart kills the daemon and starts it again. Its guests keep running.
func (d *Daemon) Restart(t testing.TB) {
	t.Helper()
	request := filepath.Join(d.Dir, "restart")
	must(t, os.WriteFile(request, nil, 0o600))
	_, err := fmt.Fprintln(d.supervisor, request)
	must(t, err)
	testenv.Until(t, "libvirtd has ended", func() bool {
		_, err := os.Stat(request)
		return err != nil
	})
	d.awaitStart(t)
}

func (d *Daemon) awaitStart(t testing.TB) {
	t.Helper()
	testenv.Eventually(t, "libvirtd accepts connections", func() error {
		conn, err := virt.Connect(t.Context(), d.URI)
		if err == nil {
			conn.Close()
		}
		return err
	})
}

func (d *Daemon) environment() []string {
	return []string{
		"PATH=" + os.Getenv("PATH"), "LC_ALL=C", "HOME=" + d.Dir, "XDG_RUNTIME_DIR=" + d.Dir,
		"XDG_CONFIG_HOME=" + filepath.Join(d.Dir, "c"), "XDG_CACHE_HOME=" + filepath.Join(d.Dir, "cache"),
		// The test must not reach the host's system bus, or have libvirt start another daemon.
		"DBUS_SYSTEM_BUS_ADDRESS=unix:path=" + filepath.Join(d.Dir, "no-bus"), "LIBVIRT_AUTOSTART=0",
	}
}

// logFiles logs the end of the daemon's log and of each guest's log.
func (d *Daemon) logFiles(t testing.TB) {
	guests, _ := filepath.Glob(filepath.Join(d.Dir, "cache", "libvirt", "qemu", "log", "*.log"))
	for _, path := range append(guests, filepath.Join(d.Dir, "libvirtd.log")) {
		text, _ := os.ReadFile(path)
		t.Logf("end of %s:\n%s", filepath.Base(path), text[max(0, len(text)-2000):])
	}
}

// Connect returns a connection that is closed at the end of the test.
func (d *Daemon) Connect(t testing.TB) *virt.Conn {
	t.Helper()
	conn, err := virt.Connect(t.Context(), d.URI)
	must(t, err)
	t.Cleanup(conn.Close)
	return conn
}

// Virsh runs virsh against the daemon and returns its output without surrounding white space. The
// test fails if virsh does. A list of domains is repeated while it has the short-lived domain of a
// readiness check, which a node may start at any time.
func (d *Daemon) Virsh(t testing.TB, args ...string) string {
	t.Helper()
	var out string
	testenv.Until(t, "the readiness check has removed its domain", func() bool {
		var err error
		out, err = d.TryVirsh(args...)
		must(t, err)
		return args[0] != "list" || !strings.Contains(out, "-readiness")
	})
	return out
}

// TryVirsh is Virsh for a command that may fail.
func (d *Daemon) TryVirsh(args ...string) (string, error) {
	cmd := exec.Command("virsh", append([]string{"--quiet", "--connect", d.URI}, args...)...)
	cmd.Env = d.environment()
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("virsh %s: %w\n%s%s", strings.Join(args, " "), err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}

// Define defines a domain from its XML, without starting it.
func (d *Daemon) Define(t testing.TB, domainXML string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "domain.xml")
	must(t, os.WriteFile(path, []byte(domainXML), 0o600))
	d.Virsh(t, "define", path)
}

// PID returns the process ID of the QEMU that runs a domain.
func (d *Daemon) PID(t testing.TB, domain string) int {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(d.Dir, "libvirt", "qemu", "run", domain+".pid"))
	must(t, err)
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	must(t, err)
	return pid
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
