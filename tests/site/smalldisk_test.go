package site

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

func init() { scenarios["small-gateway-disk"] = rewriteLargeDiskInOutage }

const smallDiskBytes = 40 << 20

// rewriteLargeDiskInOutage adopts a disk that has ten times the size of the gateway's own. While
// the node is down, a host discards and rewrites all of it: first at the start of the first sync,
// and again after that has ended.
func rewriteLargeDiskInOutage(t *testing.T, l *lab) {
	testenv.NeedRoot(t, "mount file systems")
	s := &san{site: newSite(t, l), serving: sanGateway}
	dir := s.named(sanGateway)
	s.must(os.Mkdir(dir, 0o700))
	s.must(syscall.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprint("mode=700,size=", smallDiskBytes)))

	t.Cleanup(func() {
		s.must(s.daemons[sanGateway].Stop())
		s.must(syscall.Unmount(dir, syscall.MNT_DETACH))
	})

	s.launchGateway(sanGateway, "--log-budget", "16M", "--epoch-bytes", "4M")

	v := &volume{san: s, name: "lun", group: "main", content: make(cells, 10*smallDiskBytes/cellBytes)}
	for i := range v.content {
		v.content[i] = byte(1 + s.rand.IntN(255))
	}

	v.adopted = s.image("raw", v.content)
	s.volumes = append(s.volumes, v)
	const need = "to keep the adopted disks writable during an outage"
	if out := s.weir(sanGateway, "volume", "create", v.name, "--adopt", v.adopted); !strings.Contains(out, need) || strings.Contains(out, "lower log_budget") {
		t.Fatalf("WRONG NEED OF SPACE:\n%s", out)
	}

	s.weir(sanGateway, "volume", "access", "set", v.name, "--host", "127.0.0.1")
	s.addStandbyDisks()

	for range 2 {
		s.kill(node)
		v.discardAndRewrite()
		s.restart(sanGateway)
		s.boot(node)
		s.commit()
		for _, image := range append(s.disksOfVolumes()[v.name], v.adopted) {
			s.await("the disk follows "+v.name, func() error { return v.compare(image) })
		}
	}

	if len(s.disksOfVolumes()[v.name]) != 1 {
		t.Fatal("WRONG DISKS: the volume has no standby disk")
	}
	if r := <-s.begin(sanGateway, "doctor"); !strings.Contains(r.out, need) {
		t.Fatalf("WRONG NEED OF SPACE: %v\n%s", r.err, r.out)
	}
}

// discardAndRewrite gives every cell of the volume a new value.
func (v *volume) discardAndRewrite() {
	const cellsPerWrite = 64
	command := []string{"qemu-io", "--discard", "unmap", "-c", fmt.Sprint("discard 0 ", len(v.content)*cellBytes)}
	for first := 0; first < len(v.content); first += cellsPerWrite {
		value := byte(1 + v.rand.IntN(255))
		for i := range cellsPerWrite {
			v.content[first+i] = value
		}
		command = append(command, "-c", fmt.Sprintf("write -q -P %d %d %d", value, first*cellBytes, cellsPerWrite*cellBytes))
	}
	v.tool(append(command, v.options(1)...)...)
}
