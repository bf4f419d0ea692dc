package system

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	monitor "github.com/weirstor/weir/appliance/machine/virt/qmp"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

var vmPoints = flag.Int("vm-points", 0, "recovery points that TestProtectedVMUnderFaults checks at least, for each way to reach QEMU")

// The raw disk has other data beyond the numbered writes, which prolongs a first copy.
const vmBulkStart, vmBulkEnd = 16 << 20, 48 << 20

func (p *protectedVM) signalGateway(signal syscall.Signal) {
	p.t.Helper()
	p.must(syscall.Kill(p.gateway.PID(), signal))
}

func (p *protectedVM) continueGateway() { p.signalGateway(syscall.SIGCONT) }

// stopInRound waits for a backup to begin and then for the delay, and stops the gateway. If the
// backup has ended by then, it lets the gateway continue, and returns false.
func (p *protectedVM) stopInRound(delay time.Duration) bool {
	p.t.Helper()
	var sockets []string
	for began := time.Now(); sockets == nil; time.Sleep(time.Millisecond) { // a round is too short for the usual polling
		if sockets, _ = filepath.Glob(filepath.Join(p.Scratch, "*.sock")); time.Since(began) > testenv.WaitLimit {
			p.t.Fatalf("no backup begins: %+v", p.status())
		}
	}

	time.Sleep(delay)
	p.signalGateway(syscall.SIGSTOP)
	if _, err := os.Stat(sockets[0]); err != nil {
		p.continueGateway()
		return false
	}

	return true
}

// awaitWrites waits until the guest of writeUntil has written to every place once more.
func (p *protectedVM) awaitWrites() {
	p.t.Helper()
	want := p.writer.Done() + 2*uint64(vmLayout.Slots)
	testenv.Until(p.t, "the guest writes", func() bool { return p.writer.Done() >= want })
}

func (p *protectedVM) awaitNoBackup() {
	p.t.Helper()
	testenv.Eventually(p.t, "the backup ends without the gateway", func() error {
		if left := slices.DeleteFunc(p.BackupObjects(), func(name string) bool { return !strings.Contains(name, "weir-") }); len(left) > 0 {
			return fmt.Errorf("still there: %v", left)
		}
		return nil
	})
}

// points returns the machine's recovery points, oldest first.
func (p *protectedVM) points() []api.Snapshot {
	p.t.Helper()
	points, err := p.gateway.Client.Snapshots(p.ctx, p.machine)
	p.must(err)
	slices.SortFunc(points, func(a, b api.Snapshot) int { return cmp.Compare(a.Point.End, b.Point.End) })
	return points
}

// vmSite is a protected VM whose gateway reaches its provider node through a proxy, and whose
// scratch disk is small.
type vmSite struct {
	*protectedVM
	link *harness.Proxy
}

func startVMSite(t *testing.T, withLibvirt bool) vmSite {
	testenv.NeedRoot(t, "mount a small file system")
	ctx, c, scratch := testContext(t, time.Hour), &cluster{dir: t.TempDir()}, virttest.Dir(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err = cmp.Or(err, syscall.Mount("tmpfs", scratch, "tmpfs", 0, "size=80m")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(scratch, syscall.MNT_DETACH) })

	node, certs := testenv.Address(t), filepath.Join(c.dir, "certs")
	link := harness.NewProxy(listener, func(ctx context.Context) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "tcp", node) })
	t.Cleanup(func() { _ = link.Close() })

	run(t, ctx, weirBinary, "cluster", "init", "--out", certs, "--nodes", "p1", "--gateways", "gw")
	// The tests examine earlier points, so no rule may delete one.
	start(t, ctx, c.spec("p1", []string{"provider", "--listen", node, "--advertise", link.Addr(), "--certs", filepath.Join(certs, "p1"),
		"--admin", "127.0.0.1:0", "--bootstrap", "--replicas", "1", "--keep-last", "-1"}))
	gateway := start(t, ctx, c.spec("gw", []string{"gateway", "--providers", link.Addr(), "--certs", filepath.Join(certs, "gw"),
		"--nbd", "127.0.0.1:0", "--iscsi", "off", "--admin", "127.0.0.1:0"}))

	opt := vmtest.Options{Size: vmBulkEnd}
	if withLibvirt {
		opt.Libvirt = virttest.Start(t) // after the mount, because it has its own mount namespace
	}

	s := vmSite{newVMBeside(t, ctx, gateway, opt), link}
	s.Scratch = scratch

	// Allocate all places of the qcow2 image, because a killed QEMU loses allocations that the
	// guest has not flushed.
	s.write(2 * vmLayout.Slots)
	s.restart(func() {
		s.Stop()
		s.Tool("qemu-io", "-f", "raw", "-c", fmt.Sprint("write -P 7 ", vmBulkStart, vmBulkEnd-vmBulkStart), s.Images[1])
	})

	return s
}

// vmFault is something that happens during a round. The gateway is stopped at first, so that the
// round cannot end too early.
type vmFault struct {
	name   string
	inject func(vmSite)
	slow   bool // it is not repeated for the sake of more points
}

var vmFaults = []vmFault{
	{
		name: "the gateway is killed",
		inject: func(s vmSite) {
			s.must(s.gateway.Kill())
			s.awaitNoBackup()
			s.awaitWrites()
			s.gateway = start(s.t, s.ctx, s.gateway.Spec)
		},
	},
	{
		name: "the gateway is stopped for 10 s",
		slow: true,
		inject: func(s vmSite) {
			time.Sleep(10 * time.Second)
			// Pausing the VM waits for all of its I/O, including the NBD replies that the gateway
			// does not read.
			s.guest.Lock()
			s.Monitor("stop", nil, nil)
			s.Monitor("cont", nil, nil)
			s.guest.Unlock()
			s.awaitWrites()
		},
	},
	{name: "the backup process is killed", inject: func(s vmSite) { vmtest.KillBackupProcess(s.gateway.PID(), syscall.SIGKILL) }},
	{
		name: "the gateway and its backup process are killed",
		inject: func(s vmSite) {
			vmtest.KillBackupProcess(s.gateway.PID(), syscall.SIGKILL)
			s.must(s.gateway.Kill())
			s.awaitWrites()
			s.gateway = start(s.t, s.ctx, s.gateway.Spec)
		},
	},
	{name: "QEMU is killed", inject: func(s vmSite) { s.restart(s.Kill) }},
	{
		name: "the guest reboots",
		inject: func(s vmSite) {
			s.guest.Lock()
			defer s.guest.Unlock()
			s.Reboot()
		},
	},
	{name: "the link is cut", slow: true, inject: vmSite.cutLink},
	{name: "the scratch disk fills", slow: true, inject: vmSite.fillScratchDisk},
	{
		name: "the VM is restarted with a larger disk",
		inject: func(s vmSite) {
			s.restart(func() {
				s.Stop()
				s.Tool("qemu-img", "resize", "-f", "qcow2", s.Images[0], "+1M")
			})
		},
	},
	{name: "a disk grows", inject: vmSite.growDisk},
}

func (s vmSite) cutLink() {
	before := s.link.Suffered().HalfOpened
	s.link.Set(harness.Trouble{HalfOpen: true})
	defer s.link.Set(harness.Trouble{})
	s.continueGateway()
	cut := time.Now()
	status := s.await("a round is sealed without the link", func(p api.Protection) bool { return p.Last != nil && p.Last.Moment.After(cut) })
	if s.link.Suffered().HalfOpened == before || status.Point != nil && status.Point.End >= status.Last.End {
		s.t.Errorf("cutting the link had no effect: %+v", status)
	}
}

func (s vmSite) fillScratchDisk() {
	filler := filepath.Join(s.Scratch, "filler")
	if err := os.WriteFile(filler, make([]byte, 80<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		s.t.Fatalf("filling the scratch disk: %v", err)
	}

	// Each disk has 16 MiB reserved, and the backup must end once less than half of that is left.
	sector := []byte(strings.Repeat(fmt.Sprintf("%08x", s.writer.Done()), 64))
	for off := int64(vmBulkStart); off < vmBulkEnd; off += 64 << 10 {
		_, err := s.Disk(1).WriteAt(sector, off)
		if s.must(err); off == vmBulkStart+10<<20 {
			s.awaitNoBackup()
		}
	}

	s.continueGateway()
	s.await("the shortage is reported", func(p api.Protection) bool { return strings.Contains(p.Reason, "scratch") })
	s.must(os.Remove(filler))
}

// growDisk grows the raw disk of the running VM. QEMU refuses that until the round has ended.
func (s vmSite) growDisk() {
	image, err := os.Stat(s.Images[1])
	s.must(err)
	size, node := image.Size()+1<<20, s.Node(1)
	testenv.Eventually(s.t, "the disk is resized", func() error {
		defer s.continueGateway()
		return s.TryMonitor("block_resize", monitor.Args{"node-name": node, "size": size}, nil)
	})
	_, err = s.Disk(1).WriteAt([]byte(strings.Repeat("last", 128)), size-512)
	s.must(err)
}

// stopInFirstCopy protects the VM under a new name, and stops the gateway during the first copy.
func (s vmSite) stopInFirstCopy(name string, delay time.Duration) {
	for attempt := 0; ; attempt, delay = attempt+1, delay/2 {
		s.machine = fmt.Sprint(name, "-", attempt)

		request := api.VMProtect{
			Name:         s.Name,
			Machine:      s.machine,
			QMP:          s.QMP,
			Every:        0.1,
			Scratch:      s.Scratch,
			ScratchLimit: 64 << 20,
		}

		if s.Libvirt != nil {
			request.Libvirt = s.Libvirt.URI
		}

		_, err := client.Do(s.ctx, s.gateway.Client, calls.ProtectVMs, calls.With[api.VMProtect]{Body: request})
		s.must(err)

		if s.stopInRound(delay) {
			var record struct{ First uint64 }
			stored, err := os.ReadFile(filepath.Join(s.gateway.Data, "groups", s.machine, "protection.json"))
			if s.must(cmp.Or(err, json.Unmarshal(stored, &record))); record.First == 0 {
				return
			}
			s.continueGateway()
		}

		s.stopAndCheckSource()
	}
}

// checkCopy checks a new snapshot against the images, stops the protection, and checks every
// recovery point. The guest must be idle.
func (s vmSite) checkCopy(writesBefore uint64) (points int) {
	s.checkSnapshot("last")
	s.stopAndCheckSource()
	for i, name := range vmtest.DiskNames {
		s.Tool("qemu-img", "compare", "--force-share", "-f", s.Formats[i], "-F", "raw", s.Images[i], nbdURI(s.gateway, api.MachineVolume(s.machine, name)+"@last"))
	}

	for _, point := range s.points() {
		n, err := s.writesAt(fmt.Sprint(point.Point.End))
		if err != nil || n < writesBefore {
			s.t.Errorf("point %d of %s has %d writes (%v), want at least %d", point.Point.End, s.machine, n, err, writesBefore)
		}
		writesBefore, points = n, points+1
	}

	return points
}

// TestProtectedVMUnderFaults injects each fault during a first copy and during later rounds. The
// guest must never get an error, and every recovery point must hold exactly its first writes on
// both disks.
//
//weir:heavy
func TestProtectedVMUnderFaults(t *testing.T) {
	t.Run("qmp", func(t *testing.T) { protectedVMUnderFaults(t, startVMSite(t, false)) })
	t.Run("libvirt", func(t *testing.T) { protectedVMUnderFaults(t, startVMSite(t, true)) })
}

func protectedVMUnderFaults(t *testing.T, s vmSite) {
	rng, points, faults := newRand(t), 0, 0
	delay := func(most time.Duration) time.Duration { return time.Duration(rng.Int64N(int64(most))) }
	for i, fault := range vmFaults {
		inject := func() {
			defer s.continueGateway() // also after a failure, so that it can shut down
			fault.inject(s)
			faults++
		}

		before, stop := s.writer.Done(), s.writeUntil(s.writer.Write)
		s.stopInFirstCopy(fmt.Sprint("m", i), delay(100*time.Millisecond))
		inject()

		for n := 0; n == 0 || points+len(s.points()) < *vmPoints*(i+1)/len(vmFaults); n++ {
			s.awaitRound()
			s.awaitRound()
			if n == 0 || !fault.slow && n%2 == 0 {
				for !s.stopInRound(delay(30 * time.Millisecond)) {
				}
				inject()
				s.awaitRound()
			}
			testenv.Progress(t, "%s: the guest's longest write took %v", fault.name, s.LongestWrite())
		}

		stop()
		points += s.checkCopy(before)
	}

	t.Logf("checked %d points after %d faults and %d writes", points, faults, s.writer.Done())
}

// TestVMCheckNeedsTheBackup shows that the check of the other tests can fail. It replaces one
// disk's export with the live disk, so that a round no longer shows one moment.
//
//weir:full-only
func TestVMCheckNeedsTheBackup(t *testing.T) {
	p := newProtectedVM(t, testContext(t, 5*time.Minute), vmtest.Options{Size: 16 << 20})
	p.writeUntil(p.writer.Write)
	p.protect("web", "--every", "100ms")
	p.awaitFirstCopy()
	defer p.continueGateway()

	for p.ctx.Err() == nil {
		if !p.stopInRound(0) {
			continue
		}

		p.awaitWrites()

		for _, id := range p.BackupObjects() {
			if strings.HasSuffix(id, "-disk1") && p.TryMonitor("block-export-del", monitor.Args{"id": id, "mode": "hard"}, nil) == nil {
				_ = p.TryMonitor("block-export-add", monitor.Args{
					"type":      "nbd",
					"id":        "live",
					"name":      "hdb",
					"node-name": p.Node(1),
				}, nil)
			}
		}

		p.continueGateway()
		p.awaitRound()

		for _, point := range p.points() {
			if _, err := p.writesAt(fmt.Sprint(point.Point.End)); err != nil && strings.Contains(err.Error(), "must hold write") {
				t.Logf("point %d is rejected: %v", point.Point.End, err)
				return
			}
		}
	}

	t.Error("all points passed the check, although they were read from the live disk")
}
