package serve

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// flipBit damages the first MiB of a disk as a bad medium would, so a file keeps its modification
// time.
func (s *sites) flipBit(path string) {
	s.must(syscall.Kill(s.p1.PID(), syscall.SIGSTOP)) // the node must not see the time before it is reset
	defer func() { s.must(syscall.Kill(s.p1.PID(), syscall.SIGCONT)) }()
	before, err := os.Stat(path)
	s.must(err)
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	s.must(err)
	b := make([]byte, 1)
	_, err = f.ReadAt(b, 5000)
	s.must(err)
	_, err = f.WriteAt([]byte{b[0] ^ 1}, 5000)
	s.must(errors.Join(err, f.Sync(), f.Close(), os.Chtimes(path, before.ModTime(), before.ModTime())))
}

func (s *sites) detachStandby() {
	disks, err := s.gw1.Client.Disks(s.Context())
	s.must(err)
	s.weir(s.gw1, "disk detach", disks[0].ID)
}

// newSitesForDevices is newSites with a node that also allows block devices as standby disks.
func newSitesForDevices(t *testing.T) *sites {
	return newSites(t, "--disk-places", os.TempDir(), "--disk-places", "/dev")
}

// moveStandbyToDevice replaces the standby file of ds by a loop device on the file device, and
// returns its path.
func (s *sites) moveStandbyToDevice() string {
	testenv.NeedRoot(s.T, "attach a loop device")
	s.must(os.WriteFile(s.path("device"), make([]byte, 8<<20), 0o600))
	loop, err := harness.OpenLoop(s.Context(), s.path("device"))
	s.must(err)
	s.Cleanup(func() { _ = loop.Close() })
	s.detachStandby()
	s.weir(s.gw1, "disk add ds block", loop.Name(), "--policy", "erase")
	s.write(s.gw1, "ds", 1)
	return loop.Name()
}

// inTheWay is a directory that keeps gw2 from creating the group that it is to serve.
const inTheWay = "gw2/groups/gw1-main"

// interruptServing fails gw1/main over to be served. The command fails when the disks are ready.
func (s *sites) interruptServing(flags ...string) {
	s.must(os.Mkdir(s.path(inTheWay), 0o700))
	s.refused(s.p1, "failover gw1/main --serve "+strings.Join(flags, " "), "the same command continues")
}

// resumeServing restarts the node, and repeats the interrupted command.
func (s *sites) resumeServing() {
	s.must(os.Remove(s.path(inTheWay)))
	s.must(s.p1.Kill())
	s.p1 = s.start(s.p1.Spec)
	s.shows(s.p1, "failover gw1/main --serve --dry-run", "gateway gw2 would serve")
	s.serve()
}

// usedHashes reports whether gw2 has taken all disks with the hashes of their point.
func (s *sites) usedHashes() bool {
	log, err := os.ReadFile(s.gw2.Spec.Log)
	s.must(err)
	return !bytes.Contains(log, []byte("a machine may have written"))
}

// liveDisk returns the disk that the failover has chosen for ds.
func (s *sites) liveDisk() string {
	list, err := s.p1.Client.Failovers(s.Context())
	s.must(err)
	return list[slices.IndexFunc(list, func(f api.Failover) bool { return f.Live != nil })].Live.Disks[0].Path
}

// failBack brings gw1/main home.
func (s *sites) failBack() string {
	s.weir(s.p1, "failback gw1/main")
	return s.weir(s.gw1, "failback gw1/main --yes")
}

// Damage in a standby disk that no machine has had is reported, and reaches neither a recovery
// point nor the home gateway.
//
//weir:full-only
func TestDamagedStandbyDiskStaysAtItsSite(t *testing.T) {
	for name, serve := range map[string]func(*sites){
		"served at once": func(s *sites) {
			s.loseHome()
			s.flipBit(s.path("standby/ds.img"))
			s.serve()
			if out := s.weir(s.gw2, "snapshot list ds"); strings.Contains(out, "overwrite") {
				s.Errorf("the disk was compared with the point:\n%s", out)
			}
		},
		"after a plain failover": func(s *sites) {
			s.loseHome()
			s.flipBit(s.path("standby/ds.img"))
			s.weir(s.p1, "failover gw1")
			s.serve()
		},
		"restored by hand": func(s *sites) {
			s.loseHome()
			s.flipBit(s.path("standby/ds.img"))
			s.weir(s.p1, "failover gw1")
			s.weir(s.p1, "group grant gw1/main --to gw2")
			s.weir(s.gw2, "group restore --from gw1/main --disk", "ds="+s.path("standby/ds.img"))
		},
		"beside a disk that was written": func(s *sites) {
			s.weir(s.gw1, "volume create log 4M")
			s.weir(s.gw1, "disk add log raw", s.path("standby/log.img"))
			s.write(s.gw1, "log", 2)
			s.loseHome()
			s.flipBit(s.path("standby/ds.img"))
			s.weir(s.p1, "failover gw1")
			s.run("qemu-io", "-f", "raw", s.path("standby/log.img"), "-c", "write -P 3 0 1M")
			s.serve()
			s.holds(s.uri(s.gw2, "log"), 3)
			s.weir(s.gw2, "verify log")
		},
		"a device that is not compared": func(s *sites) {
			device := s.moveStandbyToDevice()
			s.loseHome()
			s.flipBit(device)
			s.serve("--skip-compare")
		},
		"a device in a plan": func(s *sites) {
			device := s.moveStandbyToDevice()
			s.weir(s.p1, "recovery new site --set")
			s.loseHome()
			s.flipBit(device)
			s.weir(s.p1, "failover site --skip-compare")
		},
		"a device, after an interruption": func(s *sites) {
			s.moveStandbyToDevice()
			s.loseHome()
			s.interruptServing()
			s.flipBit(s.path("device")) // the device does not count this as a write
			s.run("blockdev", "--flushbufs", s.liveDisk())
			s.resumeServing()
		},
		"a disk that a clone has filled": func(s *sites) {
			s.detachStandby()
			s.loseHome()
			s.interruptServing("--dir", s.path("standby"))
			s.flipBit(s.liveDisk())
			s.resumeServing()
		},
		"an earlier point": func(s *sites) {
			s.weir(s.gw1, "snapshot create ds@first")
			s.run("qemu-io", "-f", "raw", s.uri(s.gw1, "ds"), "-c", "write -P 2 512k 4k")
			s.weir(s.gw1, "wait ds")
			s.loseHome()
			s.interruptServing("--at", "first")
			s.flipBit(s.liveDisk())
			s.resumeServing()
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSitesForDevices(t)
			s.joinSite()
			serve(s)

			ds := s.uri(s.gw2, "ds")
			if _, err := harness.Run(t.Context(), "qemu-io", "-r", "-f", "raw", ds, "-c", "read 4k 4k"); err == nil {
				t.Fatal("a host has read the damaged block")
			}

			s.shows(s.gw2, "status", "weir verify --repair ds")
			s.run("qemu-io", "-f", "raw", ds, "-c", "write -P 4 2M 4k")
			s.weir(s.gw2, "wait ds")

			if name == "restored by hand" {
				s.weir(s.gw2, "verify --repair ds")
				s.holds(ds, 1)
			}

			s.gw1 = s.start(s.gw1.Spec)
			s.failBack()
			s.run("qemu-io", "-f", "raw", s.uri(s.gw1, "ds"), "-c", "read -P 1 0 1M", "-c", "read -P 4 2M 4k")
			s.has(s.weir(s.gw1, "verify ds"), "equal")
		})
	}
}

// A reservation ends with any sign that a machine has had the device, and its writes are served.
//
//weir:full-only
func TestWrittenDeviceIsServedAsItIs(t *testing.T) {
	for name, write := range map[string]func(s *sites, device string){
		"this computer has written to it": func(s *sites, device string) {
			s.run("qemu-io", "-f", "raw", device, "-c", "write -P 3 0 1M")
		},
		"it was handed out, and another computer has written to it": func(s *sites, device string) {
			s.weir(s.p1, "failover gw1/main")
			s.run("qemu-io", "-f", "raw", s.path("device"), "-c", "write -P 3 0 1M")
			s.run("blockdev", "--flushbufs", device)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSitesForDevices(t)
			s.joinSite()
			device := s.moveStandbyToDevice()
			s.loseHome()
			s.interruptServing()
			write(s, device)
			s.resumeServing()
			s.holds(s.uri(s.gw2, "ds"), 3)
			s.has(s.weir(s.gw2, "verify ds"), "equal")
		})
	}
}

//weir:full-only
func TestPlannedMoveKeepsTheHashesOfADevice(t *testing.T) {
	s := newSitesForDevices(t)
	s.joinSite()
	s.moveStandbyToDevice()
	s.weir(s.p1, "recovery new site --set")
	s.has(s.weir(s.p1, "migrate cutover --plan site"), "passed")
	s.holds(s.uri(s.gw2, "ds"), 1)
	if !s.usedHashes() {
		t.Error("the gateway has accepted the device with whatever it holds")
	}
}

// The gateway must send the blocks in which an earlier point differs from the newest one. It
// reports a damaged one instead of sending it, and continues when a host has overwritten that
// block.
//
//weir:full-only
func TestDamageInAnEarlierPointIsNotCommitted(t *testing.T) {
	s := newSites(t)
	s.joinSite()
	s.weir(s.gw1, "snapshot create ds@first")
	s.write(s.gw1, "ds", 2)
	s.loseHome()
	s.interruptServing("--at", "first")
	s.flipBit(s.liveDisk())
	s.resumeServing()
	s.shows(s.gw2, "status", "damaged")
	s.holds(s.path("standby/ds.img"), 2)
	s.run("qemu-io", "-f", "raw", s.uri(s.gw2, "ds"), "-c", "write -P 1 4k 4k")
	s.weir(s.gw2, "wait ds --timeout", testenv.WaitLimit.String())
	s.holds(s.path("standby/ds.img"), 1)
}

// beginFirstSync adds the volume new to gw1/main, and returns its content once the cluster has a
// part of it. The group's bandwidth limit holds up the rest. The volume has a write that is only in
// the log.
func (s *sites) beginFirstSync(how string) []byte {
	content := bytes.Repeat([]byte{9}, 64<<20)
	_, _ = rand.Read(content[32<<20:])
	s.must(os.WriteFile(s.path("new.img"), content, 0o600))
	s.weir(s.gw1, "group limit 1Mbit")
	s.weir(s.gw1, how, s.path("new.img"))
	s.shows(s.p1, "status", "without new, whose first sync is not complete")
	s.run("qemu-io", "-f", "raw", s.uri(s.gw1, "new"), "-c", "write -P 7 4k 4k")
	copy(content[4<<10:], bytes.Repeat([]byte{7}, 4<<10))
	return content
}

// finishesFirstSync checks that gw1 and the provider end up with the content of the volume new.
func (s *sites) finishesFirstSync(content []byte) {
	s.weir(s.gw1, "group limit unlimited")
	s.weir(s.gw1, "wait new")
	s.has(s.weir(s.gw1, "verify new"), "equal")
	s.must(os.WriteFile(s.path("want.img"), content, 0o600))
	s.run("qemu-img", "compare", "-f", "raw", "-F", "raw", s.path("want.img"), s.uri(s.gw1, "new"))
	events, err := os.ReadFile(s.gw1.Spec.Log)
	s.must(err)

	for _, unwanted := range []string{"group.resynced", "access.lost", "failback.unsent"} {
		if bytes.Contains(events, []byte(unwanted)) {
			s.Errorf("gw1 reports %s", unwanted)
		}
	}
}

// A volume in its first sync keeps neither the others from being served, nor loses anything in
// their failback.
//
//weir:full-only
func TestVolumeInItsFirstSyncStaysAtHome(t *testing.T) {
	const adopt = "volume create new --adopt"
	t.Run("plan", func(t *testing.T) {
		s := newSites(t)
		s.joinSite()
		s.weir(s.p1, "recovery new site --set")
		content := s.beginFirstSync(adopt)
		s.weir(s.gw1, "disk add new raw", s.path("standby/new.img"))
		s.has(s.weir(s.p1, "recovery check site"), "plan site is ready", "leaves volume new")
		s.has(s.weir(s.p1, "drill site"), "passed", "Volume new was not checked")
		s.weir(s.p1, "group grant gw1/main --to gw2")
		s.refused(s.gw2, "group restore --from gw1/main", "first sync is not complete", "--force")
		s.must(s.gw1.Kill())
		s.has(s.weir(s.p1, "failover site --force"), "passed", "leaves volume new")
		s.holds(s.uri(s.gw2, "ds"), 1)
		s.refused(s.gw2, "volume show new", "new")
		s.write(s.gw2, "ds", 2)
		s.gw1 = s.start(s.gw1.Spec)
		s.weir(s.p1, "failback site")
		s.has(s.weir(s.gw1, "failback site --yes"), "Volume new keeps its content")
		s.holds(s.uri(s.gw1, "ds"), 2)
		s.finishesFirstSync(content)
		s.shows(s.p1, "status", "(provider): ok")
	})

	t.Run("earlier point", func(t *testing.T) {
		s := newSites(t)
		s.joinSite()
		s.weir(s.gw1, "snapshot create ds@first")
		s.write(s.gw1, "ds", 2)
		content := s.beginFirstSync("volume import new")
		s.must(s.gw1.Kill())
		s.serve("--force", "--at", "first")
		s.gw1 = s.start(s.gw1.Spec)
		s.failBack()
		s.holds(s.uri(s.gw1, "ds"), 1)
		s.finishesFirstSync(content)
	})

	// The standby gateway is lost before its first commit, so the newest point still has a part of
	// the volume.
	t.Run("restore and failback from a lost gateway", func(t *testing.T) {
		s := newSites(t)
		content := s.beginFirstSync(adopt)
		s.loseHome()
		s.weir(s.p1, "group grant gw1/main --to gw2")
		s.has(s.weir(s.gw2, "group restore --from gw1/main"), "volume new is left out")
		s.holds(s.uri(s.gw2, "ds"), 1)
		s.must(s.gw2.Stop())
		s.gw1 = s.start(s.gw1.Spec)
		s.shows(s.gw1, "status", "read-only")
		s.weir(s.gw1, "failback ds --lost --yes")
		s.holds(s.uri(s.gw1, "ds"), 1)
		s.finishesFirstSync(content)
	})
}

// A running gateway keeps its group while the node cannot store the newest point, unless the move
// is forced.
//
//weir:full-only
func TestMoveAtAFullNode(t *testing.T) {
	testenv.NeedRoot(t, "mount a file system")
	s := newSites(t)
	store := s.path("p1/provider/replica")
	s.must(s.p1.Stop())
	s.must(os.Rename(store, s.path("saved")))
	s.must(os.Mkdir(store, 0o700))
	s.must(syscall.Mount("tmpfs", store, "tmpfs", 0, "size=100g"))
	t.Cleanup(func() { s.must(syscall.Unmount(store, syscall.MNT_DETACH)) })

	s.run("cp", "-aT", s.path("saved"), store)
	s.p1 = s.start(s.p1.Spec)
	s.must(s.gw1.Stop())
	spec := s.gw1.Spec
	spec.Args = append(spec.Args, "--epoch", "1m") // only the handover sends the last write
	s.gw1 = s.start(spec)
	s.write(s.gw1, "ds", 2)
	s.weir(s.p1, "group grant gw1/main --to gw2")
	s.must(syscall.Mount("tmpfs", store, "tmpfs", syscall.MS_REMOUNT, "size=256m"))

	for _, pattern := range []string{"3", "4"} { // the second time, the obstacle is known beforehand
		s.run("qemu-io", "-f", "raw", s.uri(s.gw1, "ds"), "-c", "write -P "+pattern+" 0 1M")
		s.refused(s.gw2, "group restore --from gw1/main", "disk is full", "--force")
	}

	s.holds(s.uri(s.gw1, "ds"), 4)

	done := make(chan string, 1)
	go func() {
		out, err := s.try(s.gw2, "group restore --from gw1/main --force")
		done <- fmt.Sprint(out, err)
	}()

	s.shows(s.gw2, "group show main", "their writes are lost")
	s.must(syscall.Mount("tmpfs", store, "tmpfs", syscall.MS_REMOUNT, "size=100g"))
	s.has(<-done, "their writes are lost")
	s.holds(s.uri(s.gw2, "ds"), 2)
}
