package life

import (
	"flag"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/testenv"
	"golang.org/x/sys/unix"
)

var (
	dataMiB  = flag.Int64("mib", 1024, "size of the VM's data, which fills half of its disk")
	slowLink = flag.Bool("slow-link", false, "connect the sites at 100 Mbit/s with a round trip of 40 ms")
)

// newSite creates the VM's disk, and begins the table. It returns the node's address and the
// checksum of the data.
func newSite(b *testing.B) (s *site, address string, checksum uint32) {
	testenv.NeedRoot(b, "count the bytes on the link")
	s = &site{b: b, size: *dataMiB << 20, dir: virttest.Dir(b)}
	address = s.connect(*slowLink)
	checksum = s.createImage()
	fmt.Println("\n| step | seconds | processor seconds | MiB on the link |\n|---|---:|---:|---:|")
	return s, address, checksum
}

func BenchmarkLife(b *testing.B) {
	s, address, original := newSite(b)
	s.startDaemons(address)
	s.startVM()

	s.measure("First copy", func() { s.protect(); s.snapshot("good") })
	s.change()
	s.measure("Point with 16 MiB of changes", func() { s.snapshot("round") })
	s.measure("Verification", func() { s.weir(s.gateway, "verify", "web-vda") })

	s.must(s.gateway.Kill())
	s.virsh("destroy", "web")
	s.virsh("start", "web")
	s.change()
	s.measure("First point after a crash of the host", func() { s.gateway = s.start(s.gateway.Spec); s.snapshot("crash") })
	s.compareWithStandby()

	s.change()
	var down time.Duration
	s.measure("Restore that undoes 48 MiB", func() {
		down = s.downtime(func() { s.weir(s.gateway, "restore", "web", "--at", "good", "--stop", "--start", "--yes") })
	})

	fmt.Printf("| The VM is off during that restore | %.2f | – | – |\n", down.Seconds())
	s.measure("First point after that restore", func() { s.snapshot("restored") })
	s.compareWithStandby()

	if s.standbyChecksum() != original {
		b.Fatal("the restored disk differs from the original")
	}

	image := s.image()
	s.virsh("destroy", "web")
	s.snapshot("off")
	s.virsh("undefine", "web")
	s.must(os.Remove(image))
	s.measure("Restore of the deleted VM", func() { s.weir(s.gateway, "restore", "web", "--at", "off", "--dir", s.dir, "--yes"); unix.Sync() })
	s.compareWithStandby()
	s.measure("Failover to the standby disk", func() { s.weir(s.node, "failover", "gw/web", "--force") })
}

// BenchmarkRestic backs the same image up to a local repository, and restores it.
func BenchmarkRestic(b *testing.B) {
	testenv.Need(b, "restic")
	s, _, _ := newSite(b)
	b.Setenv("RESTIC_PASSWORD", "benchmark")
	b.Setenv("RESTIC_REPOSITORY", s.path("restic/repository"))
	b.Setenv("RESTIC_CACHE_DIR", s.path("restic/cache"))
	s.run("restic", "init")
	s.measure("`restic backup`", func() { s.run("restic", "backup", s.path("web.qcow2")) })
	s.measure("`restic restore`", func() { s.run("restic", "restore", "latest", "--target", s.path("restic/restored")); unix.Sync() })
}

// measure runs a step, and prints its row of the table.
func (s *site) measure(name string, step func()) {
	unix.Sync()
	sent, busy, start := s.linkBytes(), s.processorSeconds(), time.Now()
	step()
	fmt.Printf("| %s | %.2f | %.1f | %.3f |\n", name, time.Since(start).Seconds(), s.processorSeconds()-busy, (s.linkBytes()-sent)/(1<<20))
}

// processorSeconds returns the time for which the computer's processors have been busy
// (proc_stat(5)).
func (s *site) processorSeconds() float64 {
	stat, err := os.ReadFile("/proc/stat")
	s.must(err)
	var user, nice, system, idle, waiting, irq, softIRQ float64
	_, err = fmt.Sscanf(string(stat), "cpu %f %f %f %f %f %f %f", &user, &nice, &system, &idle, &waiting, &irq, &softIRQ)
	s.must(err)
	const ticksPerSecond = 100
	return (user + nice + system + irq + softIRQ) / ticksPerSecond
}
