package system

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/stamp"
	"github.com/weirstor/weir/tests/testenv"
)

// machine is the appliance running in QEMU. A power cut loses the write cache of its data disk:
// nbdkit's cache filter holds the unflushed data and is killed together with QEMU.
type machine struct {
	dir     string
	image   string
	forward string // port forwards of QEMU's user network
	calls   bool   // may reach the test's servers; otherwise its network is isolated
	tap     string // a tap device that replaces the user network
	mac     string // the hardware address at tap
	uefi    bool
	keeps   bool          // keeps its system disk across boots; otherwise the disk is reset
	reboots bool          // may reboot itself; otherwise a reboot powers it off
	late    time.Duration // how far its clock is behind at power-on
	disks   []string      // read-only raw disks in addition to the data and seed disks
	seeds   int           // the number of seeds created so far
	cmds    []*exec.Cmd
}

// applianceImage returns the path of the image that `make image` built.
func applianceImage(t *testing.T) string {
	t.Helper()
	if !*vm {
		t.Skip("needs the image of the appliance; run by make test-vm")
	}

	testenv.Need(t, "qemu-system-x86_64", "qemu-img", "nbdkit", "mkfs.vfat", "mcopy")
	root, err := harness.Root()
	if err != nil {
		t.Fatal(err)
	}

	image := filepath.Join(root, "build", "image", "weir.qcow2")
	if _, err := os.Stat(image); err != nil {
		testenv.Missing(t, "%v: run make image first", err)
	}
	return image
}

// newMachine creates an appliance with an empty data disk. ports maps guest ports to the local
// addresses that forward to them.
func newMachine(t *testing.T, image string, ports map[int]string) *machine {
	t.Helper()
	m := &machine{dir: t.TempDir(), image: image}
	data, err := os.Create(filepath.Join(m.dir, "data"))
	if err == nil {
		err = errors.Join(data.Truncate(2<<30), data.Close())
	}
	if err != nil {
		t.Fatal(err)
	}

	for inside, address := range ports {
		m.forward += fmt.Sprintf(",hostfwd=tcp:%s-:%d", address, inside)
	}
	t.Cleanup(m.cut)
	return m
}

// seed creates the disk that holds the appliance's configuration.
func (m *machine) seed(t *testing.T, ctx context.Context, user string) {
	t.Helper()
	m.seeds++
	meta := fmt.Sprintf("instance-id: test%d\nlocal-hostname: weir-test\n", m.seeds)
	for name, content := range map[string]string{"user-data": user, "meta-data": meta} {
		if err := os.WriteFile(filepath.Join(m.dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	disk := filepath.Join(m.dir, "seed")
	run(t, ctx, "mkfs.vfat", "-n", "CIDATA", "-C", disk, "1440")
	run(t, ctx, "mcopy", "-i", disk, filepath.Join(m.dir, "user-data"), filepath.Join(m.dir, "meta-data"), "::")
}

// boot starts the appliance.
func (m *machine) boot(t *testing.T, ctx context.Context) {
	t.Helper()
	system, socket := filepath.Join(m.dir, "system"), filepath.Join(m.dir, "data.sock")
	_ = os.Remove(socket)

	if _, err := os.Stat(system); err != nil || !m.keeps {
		run(t, ctx, "qemu-img", "create", "-q", "-f", "qcow2", "-b", m.image, "-F", strings.TrimPrefix(filepath.Ext(m.image), "."), system)
	}

	m.run(t, exec.CommandContext(ctx, "nbdkit", "-f", "-U", socket, "--filter=cache", "file", filepath.Join(m.dir, "data"), "cache=writeback"))
	waits(t, ctx, "the data disk is served", func() error {
		_, err := os.Stat(socket)
		return err
	})

	network, card := fmt.Sprintf("user,id=n,restrict=%t%s", !m.calls, m.forward), "virtio-net-pci,netdev=n"
	if m.tap != "" {
		network, card = "tap,id=n,script=no,downscript=no,ifname="+m.tap, card+",mac="+m.mac
	}

	// One plain processor is the fastest to emulate. TestApplianceOVA has two, with all extensions.
	args := []string{"-accel", "tcg", "-cpu", guest.ApplianceProcessor, "-m", "1024", "-nodefaults", "-display", "none",
		"-chardev", "socket,id=s,server=on,wait=off,path=" + filepath.Join(m.dir, "serial.sock") + ",logfile=" + filepath.Join(m.dir, "console"),
		"-serial", "chardev:s", "-serial", "file:" + filepath.Join(m.dir, "second"), "-device", "virtio-rng-pci",
		"-drive", "file=" + system + ",if=virtio,format=qcow2", "-drive", "file=nbd+unix:///?socket=" + socket + ",if=virtio,format=raw",
		"-netdev", network, "-device", card}

	if _, err := os.Stat(filepath.Join(m.dir, "seed")); err == nil {
		args = append(args, "-drive", "file="+filepath.Join(m.dir, "seed")+",if=virtio,format=raw,readonly=on")
	}

	for _, d := range m.disks {
		args = append(args, "-drive", "file="+d+",if=virtio,format=raw,readonly=on")
	}

	if m.late != 0 {
		args = append(args, "-rtc", "base="+time.Now().Add(-m.late).UTC().Format("2006-01-02T15:04:05"))
	}
	if !m.reboots {
		args = append(args, "-no-reboot")
	}
	if m.uefi {
		args = append(args, "-bios", "/usr/share/ovmf/OVMF.fd")
	}

	m.run(t, exec.CommandContext(ctx, "qemu-system-x86_64", args...))
}

func (m *machine) run(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	m.cmds = append(m.cmds, cmd)
}

// cpu is the processor time that QEMU, the program started last, has taken so far, in seconds
// (proc(5), /proc/PID/stat).
func (m *machine) cpu() float64 {
	const perSecond = 100 // USER_HZ
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", m.cmds[len(m.cmds)-1].Process.Pid))
	_, rest, _ := strings.Cut(string(b), ") ")
	var ticks float64
	for i, f := range strings.Fields(rest) {
		if n, err := strconv.ParseFloat(f, 64); err == nil && (i == 11 || i == 12) {
			ticks += n
		}
	}
	return ticks / perSecond
}

// cut simulates a power cut: it kills QEMU first, then the disk cache.
func (m *machine) cut() {
	for i := len(m.cmds) - 1; i >= 0; i-- {
		_ = m.cmds[i].Process.Kill()
	}
	for _, c := range m.cmds {
		_ = c.Wait()
	}
	m.cmds = nil
}

// console returns the appliance's console output.
func (m *machine) console() string {
	b, _ := os.ReadFile(filepath.Join(m.dir, "console"))
	return string(b)
}

// dial attaches to a volume of an appliance that may still be booting.
func (m *machine) dial(t *testing.T, ctx context.Context, address, volume string) *client.Client {
	t.Helper()
	var c *client.Client
	waits(t, ctx, "the appliance serves "+volume, func() (err error) {
		if c, err = client.Dial(address, volume); err != nil {
			return fmt.Errorf("%w; its console:\n%s", err, m.console())
		}
		return nil
	})
	return c
}

// waits is testenv.Eventually without its time limit, because an emulated appliance can take
// several minutes.
func waits(t *testing.T, ctx context.Context, what string, try func() error) {
	t.Helper()
	if err := testenv.Poll(ctx, try); err != nil {
		t.Fatalf("waiting for %q: %v", what, err)
	}
}

// TestAppliance boots the image with a seed and BIOS, cuts the power during a stamped workload, and
// boots again with UEFI and no seed. The volume must hold a prefix of the writes that includes all
// flushed ones, and accept new writes. A later seed whose role cannot start must not stop it.
//
//weir:full-only
func TestAppliance(t *testing.T) {
	image := applianceImage(t)
	rng := newRand(t)
	ctx := testContext(t, 40*time.Minute) // a boot takes minutes on a busy machine
	frontend := testenv.Address(t)
	m := newMachine(t, image, map[int]string{10809: frontend})
	m.seed(t, ctx, "weir:\n  format_data_disk: true\n  roles:\n    up:\n      nbd: 0.0.0.0:10809\n      epoch: 200ms\n      volume_hosts: all\n      volumes:\n        - {name: v, size: 32M}\n")
	began := time.Now()
	m.boot(t, ctx)
	c := m.dial(t, ctx, frontend, "v")
	t.Logf("ready %.1f s after power-on by BIOS, with %.1f s of processor time, the data disk formatted", time.Since(began).Seconds(), m.cpu())

	waits(t, ctx, "the log says that the role is ready, and has no set-up link", func() error {
		if out := m.console(); !strings.Contains(out, "is ready, data in") || strings.Contains(out, "/setup?token=") {
			return errors.New(out)
		}
		return nil
	})

	h := stamp.NewHistory(rng.Uint64())
	cutWithin(t, ctx, h, rng, c, m)

	if err := os.Remove(filepath.Join(m.dir, "seed")); err != nil {
		t.Fatal(err)
	}

	m.uefi = true
	began = time.Now()
	m.boot(t, ctx)
	c = m.dial(t, ctx, frontend, "v")
	t.Logf("ready %.1f s after power-on by UEFI, with %.1f s of processor time", time.Since(began).Seconds(), m.cpu())

	s := stamp.State{}
	if err := h.ReadState(s, 0, c, c.Size); err != nil {
		t.Fatal(err)
	}
	if err := h.Check(s, stamp.PowerLoss()); err != nil {
		t.Fatalf("%v; console:\n%s", err, m.console())
	}

	submitted, answered := h.Ops()
	t.Logf("%d writes submitted, %d answered before the power cut; the volume is one of their prefixes", submitted, answered)
	if err := errors.Join(c.WriteAt(pattern(9, 4096), 0, true), c.Close()); err != nil {
		t.Errorf("the volume does not accept writes after the power cut: %v", err)
	}

	m.cut()
	m.uefi = false
	m.seed(t, ctx, "weir:\n  roles:\n    gateway: {certs: /missing, providers: [\"127.0.0.1:8481\"]}\n")
	m.boot(t, ctx)
	m.says(t, ctx, 0, `last error: (?s:.*)/missing`)
	m.takesWrite(t, frontend)
}

// cutWithin cuts the power while a workload is running.
func cutWithin(t *testing.T, ctx context.Context, h *stamp.History, rng *rand.Rand, c *client.Client, m *machine) {
	t.Helper()
	timer := time.AfterFunc(time.Duration(1000+rng.IntN(4000))*time.Millisecond, m.cut)
	defer timer.Stop()
	w := stamp.Workload{Seed: rng.Uint64(), InFlight: 8, Blocks: 32 << 20 / stamp.BlockSize}
	if err := w.Run(ctx, h, []stamp.Device{nbdDevice{c}}, []uint32{0}); !onlyLost(err) {
		t.Fatalf("the workload ended with %v", err)
	}
	_ = c.Close()
}

// TestAppliances serves a volume from one appliance and replicates it to a second, which writes it
// to a standby disk.
//
//weir:full-only
func TestAppliances(t *testing.T) {
	image := applianceImage(t)
	ctx := testContext(t, 40*time.Minute)
	dir := t.TempDir()
	run(t, ctx, weirBinary, "cluster", "init", "--out", filepath.Join(dir, "certs"), "--nodes", "p1", "--gateways", "gw1")
	frontend, port, export := testenv.Address(t), testenv.Address(t), testenv.Address(t)

	disk := filepath.Join(dir, "disk")
	if err := os.WriteFile(disk, nil, 0o600); err != nil || os.Truncate(disk, 32<<20) != nil {
		t.Fatal(err)
	}

	_, exportNumber, _ := net.SplitHostPort(export)
	_, number, _ := net.SplitHostPort(port)
	provider := newMachine(t, image, map[int]string{8481: port})
	provider.seed(t, ctx, "weir:\n  format_data_disk: true\n"+files(t, dir, "p1")+
		"  roles:\n    provider: {certs: /etc/weir/certs, listen: \"0.0.0.0:8481\", advertise: \"10.0.2.2:"+number+"\", bootstrap: true, "+
		"disk_places: [\"nbd://10.0.2.2:"+exportNumber+"\"]}\n")
	provider.calls = true
	provider.boot(t, ctx)
	provider.run(t, exec.CommandContext(ctx, "nbdkit", "-f", "-i", "127.0.0.1", "-p", exportNumber, "file", disk))

	gateway := newMachine(t, image, map[int]string{10809: frontend})
	gateway.seed(t, ctx, "weir:\n  format_data_disk: true\n"+files(t, dir, "gw1")+
		"  roles:\n    gateway: {certs: /etc/weir/certs, nbd: \"0.0.0.0:10809\", epoch: 200ms, providers: [\"10.0.2.2:"+number+"\"], "+
		"volume_hosts: all, volumes: [{name: v, size: 32M}], disks: [{volume: v, kind: nbd, place: \"nbd://10.0.2.2:"+exportNumber+"/\", node: p1}]}\n")

	gateway.calls = true
	gateway.boot(t, ctx)
	c := gateway.dial(t, ctx, frontend, "v")
	want := pattern(1, 4<<20)
	if err := errors.Join(c.WriteAt(want, 8<<20, false), c.Flush(), c.Close()); err != nil {
		t.Fatal(err)
	}

	waits(t, ctx, "the disk of the second appliance holds what was written to the first", func() error {
		got := make([]byte, len(want))
		f, err := os.Open(disk)
		if err != nil {
			return err
		}
		defer func() { _ = f.Close() }()

		if _, err := f.ReadAt(got, 8<<20); err != nil {
			return err
		}
		if string(got) != string(want) {
			return errors.New("it holds something else")
		}
		return nil
	})
}

// files returns a machine's certificates in the seed's YAML format.
func files(t *testing.T, dir, name string) string {
	t.Helper()
	out := "  files:\n"
	for _, f := range []string{"ca.crt", "node.crt", "node.key"} {
		b, err := os.ReadFile(filepath.Join(dir, "certs", name, f))
		if err != nil {
			t.Fatal(err)
		}
		out += "    certs/" + f + ": |\n"
		for line := range strings.Lines(string(b)) {
			out += "      " + line
		}
	}

	return out
}
