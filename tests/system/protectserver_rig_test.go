package system

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/stamp/numbered"
	"github.com/weirstor/weir/tests/testenv"
)

// serverLayout gives each of the numbered writer's places a chunk of its own, with a gap to the
// next.
var serverLayout = numbered.Layout{Slots: 8, Stride: 128 << 10}

// serverRig is a Linux guest that stands for a physical server, and the gateway that protects it as
// machine db. BPF programs are loaded and file systems are frozen only in this guest. The numbered
// writer alternates between a file on a partition of a virtio disk and a file on a multipath NVMe
// disk.
type serverRig struct {
	t       *testing.T
	ctx     context.Context
	began   time.Time
	dir     string
	image   *guest.Image
	gateway *harness.Daemon
	link    *harness.Proxy
	machine string            // db, unless the test enrolls another name
	enroll  string            // the command that the gateway has printed
	files   map[string]string // in the guest

	shell    int // the port of this machine that leads to a shell in the guest
	powerOff func()
	off      <-chan struct{}   // closed when the guest has ended
	checked  map[uint64]uint64 // the number of writes in each recovery point, by its end

	inconsistent func(point uint64, err error) // fails the test, unless it is replaced
}

// serverKernels names Debian 12 and Debian 13, on whose kernels the agent is tested.
var serverKernels = []string{"bookworm", "trixie"}

// onKernels runs a subtest with the kernel of each Debian release.
func onKernels(t *testing.T, releases []string, test func(*testing.T, guest.Recipe)) {
	for _, release := range releases {
		recipe := guest.Default
		recipe.Release, recipe.Modules = release, []string{"virtio_net", "virtio_blk", "virtio_scsi", "sd_mod", "xfs", "crc32c-intel", "loop"}
		recipe.Programs, recipe.Packages = []string{"mke2fs", "mkfs.xfs", "sg_raw"}, []string{"busybox-static", "e2fsprogs", "xfsprogs", "sg3-utils", "libc6"}
		if release == "bookworm" {
			recipe.Modules = append(recipe.Modules, "virtio_pci")
		}
		t.Run(release, func(t *testing.T) { test(t, recipe) })
	}
}

// newServerRig starts the gateway, which keeps every recovery point, and enrolls the server.
func newServerRig(t *testing.T, recipe guest.Recipe, gateway harness.Spec, every string) *serverRig {
	testenv.Need(t, "qemu-system-x86_64", "busybox")
	testenv.Need(t, recipe.Programs...)

	r := &serverRig{
		t:       t,
		ctx:     testContext(t, time.Hour),
		began:   time.Now(),
		dir:     t.TempDir(),
		checked: map[uint64]uint64{},
		files:   map[string]string{"usr/bin/weir": weirBinary},
	}

	r.inconsistent = func(point uint64, err error) { t.Fatalf("recovery point %d is inconsistent: %v", point, err) }
	r.image = imageOf(t, r.ctx, recipe)
	r.addProgram("numbers")

	// The first disk has one partition, and ends with a short chunk.
	mbr := make([]byte, 512)
	mbr[450], mbr[510], mbr[511] = 0x83, 0x55, 0xaa
	binary.LittleEndian.PutUint32(mbr[454:], 2049)
	binary.LittleEndian.PutUint32(mbr[458:], 20<<11)
	r.createDisk("vda", mbr, 22<<20+512)
	r.createDisk("nvme0n1", nil, 16<<20)

	admin := testenv.Address(t)
	// The tests examine earlier points, so no rule may delete one.
	gateway.Args = append(gateway.Args, "--admin", admin, "--admin-tls", "on", "--keep-last", "-1")
	r.gateway = start(t, r.ctx, gateway)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	r.must(err)
	r.link = harness.NewProxy(l, func(ctx context.Context) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "tcp", admin) })
	t.Cleanup(func() { _ = r.link.Close() })

	r.enrollAs("db", every, r.link.Addr())
	return r
}

// enrollAs enrolls the server as a machine that reaches the admin port at the given local address.
func (r *serverRig) enrollAs(machine, every, address string) {
	out := r.weir("protect", "enroll", machine, "--every", every, "--gateway", "10.0.2.2:"+portOf(r.t, address))
	r.machine, r.enroll = machine, strings.Replace(strings.TrimSpace(out[strings.Index(out, "echo "):]), "sudo ", "", 1)
}

// addProgram builds a command below tests/guest for the next boot.
func (r *serverRig) addProgram(name string) {
	run(r.t, r.ctx, "env", "CGO_ENABLED=0", "go", "build", "-o", r.path(name), "github.com/weirstor/weir/tests/guest/"+name)
	r.files["usr/bin/"+name] = r.path(name)
}

func (r *serverRig) createDisk(name string, content []byte, size int64) {
	r.must(errors.Join(os.WriteFile(r.path(name), content, 0o600), os.Truncate(r.path(name), size)))
}

func (r *serverRig) path(name string) string { return filepath.Join(r.dir, name) }

func (r *serverRig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *serverRig) weir(args ...string) string {
	r.t.Helper()
	return run(r.t, r.ctx, slices.Concat([]string{weirBinary}, args, []string{"--data", r.gateway.Data})...)
}

func (r *serverRig) drive(name string) string {
	return "if=none,format=raw,discard=unmap,cache=unsafe,id=" + name + ",file=" + r.path(name)
}

// boot starts the guest, and mounts its file systems. The first boot creates them. further are more
// arguments for QEMU.
func (r *serverRig) boot(further ...string) {
	args := []string{
		"-uuid", "00000000-0000-4000-8000-000000000034", "-monitor", "unix:" + r.path("monitor") + ",server,nowait",
		"-drive", r.drive("nvme0n1"), "-device", "nvme-subsys,id=s", "-device", "nvme,serial=n,subsys=s", "-device", "nvme-ns,drive=nvme0n1,shared=on"}

	args = append(append(args, "-drive", r.drive("vda"), "-device", "virtio-blk-pci,drive=vda"), further...)
	r.shell = freePort(r.t)

	ctx, cancel := context.WithCancel(r.ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, err := r.image.Run(ctx, guest.Config{
			Script:    "nc -ll -p 23 -e sh",
			Forward:   map[int]int{23: r.shell},
			Args:      args,
			MemoryMiB: 1024,
			Files:     r.files,
		})
		if ctx.Err() == nil || r.t.Failed() {
			r.t.Log(err)
		}
	}()

	r.off = ended
	r.powerOff = func() { cancel(); <-ended }
	r.t.Cleanup(r.powerOff)

	r.t.Cleanup(func() {
		if r.t.Failed() && ctx.Err() == nil {
			out, err := r.try(10*time.Second, "tail -n 40 /run/agent.log /run/writer.log")
			r.t.Log(out, err)
		}
	})

	testenv.Eventually(r.t, "the guest has booted", func() error { _, err := r.try(time.Second, "true"); return err })

	testenv.Progress(r.t, "booted %s", r.sh(`uname -r
		ls -d /sys/block/nvme0c0n1 >/dev/null
		mount -t bpf bpf /sys/fs/bpf
		for d in vda1 nvme0n1; do
			mkdir /mnt/$d
			mount -t ext4 /dev/$d /mnt/$d 2>/dev/null && continue
			mkfs.ext4 -qF -b 4096 -E lazy_itable_init=0 /dev/$d
			mount -t ext4 /dev/$d /mnt/$d
			dd if=/dev/zero of=/mnt/$d/numbers bs=`+fmt.Sprint(serverLayout.Bytes())+` count=1 2>/dev/null
			umount /mnt/$d
			mount -t ext4 /dev/$d /mnt/$d
		done`))
}

// try runs a script in the guest, and returns its output. It does not wait for processes that the
// script leaves in the background.
func (r *serverRig) try(limit time.Duration, script string) (string, error) {
	c, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", r.shell))
	if err != nil {
		return "", err
	}
	defer c.Close()

	_ = c.SetDeadline(time.Now().Add(limit))
	fmt.Fprintf(c, "(set -e\n%s\n) </dev/null 2>&1; printf '\\nscript exit %%d\\n' $?; exit\n", script)

	var out strings.Builder
	lines := bufio.NewScanner(c)
	for lines.Scan() {
		if status, ended := strings.CutPrefix(lines.Text(), "script exit "); ended {
			if status != "0" {
				err = errors.New(lines.Text())
			}
			return strings.TrimSpace(out.String()), err
		}
		fmt.Fprintln(&out, lines.Text())
	}

	return out.String(), fmt.Errorf("the script did not end: %v", lines.Err())
}

func (r *serverRig) sh(script string) string {
	r.t.Helper()
	out, err := r.try(testenv.WaitLimit, script)
	if err != nil {
		r.t.Fatalf("%s\n%v:\n%s", script, err, out)
	}
	return out
}

// monitor gives QEMU a command that prints nothing unless it fails.
func (r *serverRig) monitor(command string) {
	r.t.Helper()
	c, err := net.Dial("unix", r.path("monitor"))
	r.must(err)
	defer c.Close()

	fmt.Fprintln(c, command)
	var reply []byte
	for b := make([]byte, 4096); bytes.Count(reply, []byte("(qemu) ")) < 2; {
		n, err := c.Read(b)
		r.must(err)
		reply = append(reply, b[:n]...)
	}

	if lines := strings.Split(string(reply), "\n"); len(lines) > 3 { // the greeting, the echo and the prompt
		r.t.Fatalf("%s: %s", command, lines[2])
	}
}

// throttle limits the reads and the writes per second of the first disk. 0 means no limit.
func (r *serverRig) throttle(reads, writes int) {
	r.monitor(fmt.Sprintf("block_set_io_throttle vda 0 0 0 0 %d %d", reads, writes))
}

// Scripts for the guest.
const (
	startAgent = `weir protect server --run --verbose >>/run/agent.log 2>&1 & echo $! >/run/agent` + "\n"
	killAgent  = `kill -9 $(cat /run/agent); while [ -e /proc/$(cat /run/agent)/exe ]; do sleep 0.1; done` + "\n"
	killWriter = `kill -9 $(cat /run/writer); while [ -e /proc/$(cat /run/writer)/exe ]; do sleep 0.1; done` + "\n"
)

func (r *serverRig) startWriter() {
	r.sh(fmt.Sprintf(`rm -f /run/written
		numbers %d %d /run/written /mnt/vda1/numbers /mnt/nvme0n1/numbers >/run/writer.log 2>&1 & echo $! >/run/writer
		until [ -s /run/written ]; do kill -0 $!; sleep 0.1; done`, serverLayout.Slots, serverLayout.Stride))
}

// written returns the number of writes that have returned.
func (r *serverRig) written() uint64 {
	r.t.Helper()
	n, err := strconv.ParseUint(r.sh("kill -0 $(cat /run/writer); cat /run/written"), 10, 64)
	r.must(err)
	return n
}

func (r *serverRig) status() (api.Protection, error) {
	return client.Do(r.ctx, r.gateway.Client, calls.GetProtection, calls.OfMachine{Machine: r.machine})
}

// await waits until the machine's status satisfies ok.
func (r *serverRig) await(state string, ok func(api.Protection) bool) (p api.Protection) {
	r.t.Helper()
	testenv.Eventually(r.t, state, func() (err error) {
		if p, err = r.status(); err == nil && !ok(p) {
			err = fmt.Errorf("%s: %s; round %+v; last %+v; warnings %q", p.State, p.Reason, p.Round, p.Last, p.Warnings)
		}
		return err
	})
	testenv.Progress(r.t, "%.0f s: %s", time.Since(r.began).Seconds(), state)
	return p
}

// checkPoints checks that every recovery point holds a prefix of the numbered writes, and returns
// the length of the longest.
func (r *serverRig) checkPoints() (writes uint64, err error) {
	r.t.Helper()
	points, err := r.gateway.Client.Snapshots(r.ctx, "db")
	for _, p := range points {
		if _, done := r.checked[p.Point.End]; !done {
			var files []io.ReaderAt
			for _, volume := range []string{"db-vda", "db-nvme0n1"} {
				content, _, err := r.gateway.Client.PointFile(r.ctx, "db", fmt.Sprint(p.Point.End), volume, "/numbers")
				if err != nil {
					return 0, err
				}
				data, err := io.ReadAll(content)
				if err := errors.Join(err, content.Close()); err != nil {
					return 0, err
				}
				files = append(files, bytes.NewReader(data))
			}

			n, err := numbered.Check(serverLayout, files...)
			if r.checked[p.Point.End] = n; err != nil {
				r.inconsistent(p.Point.End, err)
			}
		}

		writes = max(writes, r.checked[p.Point.End])
	}

	return writes, err
}

// awaitPoint waits for a recovery point that holds a write that has not been made yet.
func (r *serverRig) awaitPoint(after string) {
	r.t.Helper()
	r.awaitWrites(after, r.written()+2)
}

func (r *serverRig) awaitWrites(after string, want uint64) {
	r.t.Helper()
	testenv.Eventually(r.t, "a recovery point after "+after, func() error {
		writes, err := r.checkPoints()
		if err == nil && writes < want {
			p, _ := r.status()
			err = fmt.Errorf("the newest has %d writes, want %d; %s: %s", writes, want, p.State, p.Reason)
		}
		return err
	})
	testenv.Progress(r.t, "%.0f s: %d correct points after %s", time.Since(r.began).Seconds(), len(r.checked), after)
}

// snapshot waits until the provider has a round that began after the call. It tries again if the
// round fails.
func (r *serverRig) snapshot() (name string) {
	r.t.Helper()
	testenv.Eventually(r.t, "a snapshot is created", func() error {
		name = fmt.Sprint("s", time.Now().UnixNano())
		_, err := r.gateway.Client.CreateSnapshot(r.ctx, r.machine, name)
		return err
	})
	return name
}

// sameAsDisks checks that the copy of the idle server equals its disks byte for byte.
func (r *serverRig) sameAsDisks(disks ...string) {
	r.t.Helper()
	snapshot := r.snapshot()
	for _, name := range disks {
		sameAsVolume(r.t, r.gateway, r.machine+"-"+name+"@"+snapshot, r.path(name))
	}
}

// logged returns how often an agent has logged text since the guest booted.
func (r *serverRig) logged(text string) int {
	n, err := strconv.Atoi(r.sh("grep -c '" + text + "' /run/agent.log || true"))
	r.must(err)
	return n
}

// comparisons returns how often an agent has read a whole disk since the guest booted.
func (r *serverRig) comparisons() int { return r.logged("comparing a whole disk") }

// awaitRemoval waits until the agent has ended, and checks that it has left nothing behind.
func (r *serverRig) awaitRemoval() {
	r.t.Helper()
	if left := r.sh(`while [ -e /proc/$(cat /run/agent)/exe ]; do sleep 0.1; done
		find /etc /run /sys/fs/bpf /usr/local/sbin /mnt -name '*weir*' 2>/dev/null || true
		while grep -q bpf_prog_.*weir /proc/kallsyms; do sleep 0.1; done`); left != "" {
		r.t.Errorf("left behind on the server: %s", left)
	}
	tokens, err := r.gateway.Client.Tokens(r.ctx)
	if p := r.await("protection has ended", api.Protection.Ended); err != nil || len(tokens) > 0 || p.Leftovers {
		r.t.Errorf("left behind at the gateway: %+v, %v; leftovers: %v", tokens, err, p.Leftovers)
	}
}
