package system

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// siteLink counts the bytes, in both directions, of the connections that gateway gw1 makes.
type siteLink struct {
	net.Listener
	bytes atomic.Int64
}

func (l *siteLink) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	socket, _ := exec.Command("ss", "-Htnp", "src", c.RemoteAddr().String()).Output()
	if pid := regexp.MustCompile(`pid=(\d+)`).FindSubmatch(socket); pid != nil {
		if command, _ := os.ReadFile("/proc/" + string(pid[1]) + "/cmdline"); strings.Contains(string(command), "certs/gw1") {
			return siteConn{c, l}, nil
		}
	}
	return c, nil
}

type siteConn struct {
	net.Conn
	link *siteLink
}

func (c siteConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.link.bytes.Add(int64(n))
	return n, err
}

func (c siteConn) Write(p []byte) (int, error) {
	c.link.bytes.Add(int64(len(p)))
	return c.Conn.Write(p)
}

// TestFailbackFigures measures the bytes between the sites and the downtime, for a small disk and a
// large one with the same changes.
//
//weir:full-only
func TestFailbackFigures(t *testing.T) {
	testenv.Need(t, "ss", "zstd")

	link := &siteLink{}
	s := startFailbackSites(t, testContext(t, 30*time.Minute), func(node string) string {
		var err error
		if link.Listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
			t.Fatal(err)
		}
		proxy := harness.NewProxy(link, func(ctx context.Context) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "tcp", node) })
		t.Cleanup(func() { proxy.Close() })
		return proxy.Addr()
	})

	program, err := os.ReadFile(weirBinary)
	s.must(err)
	const pieces, piece = 16, 1 << 20
	changes := s.file("changes", program[:pieces*piece])
	run(t, s.ctx, "zstd", "-q3", changes)
	compressed, err := os.Stat(changes + ".zst")
	s.must(err)

	var smaller int64 // bytes on the link for the previous disk
	for _, disk := range []struct {
		name       string
		size, data int64
	}{{"small", 64 << 20, 32 << 20}, {"large", 64 << 30, 512 << 20}} {
		data := make([]byte, disk.data)
		for off := 0; off < len(data); off += 4096 {
			copy(data[off:], fmt.Sprint("block at ", off))
		}

		v := s.addVM(disk.name, "qcow2", disk.size, data)
		s.awaitProtected(s.home, v.name)
		s.weir(s.node, "recovery", "set", s.file("plan.yaml", fmt.Appendf(nil, "{name: %s, on: kvm1, steps: [[{group: gw1/%[1]s}]]}", v.name)))
		s.weir(s.node, "failover", "--plan", v.name, "--force")
		s.awaitProtected(s.standby, v.name)

		for i := range int64(pieces) {
			v.write(s.standby, v.model, 1<<20+i*disk.data/pieces, program[i*piece:][:piece])
		}

		link.bytes.Store(0)
		s.failback(s.node, api.StageWaiting, v.name)
		done := s.failback(s.home.Daemon, api.StageDone, v.name, "--yes")
		sent, aim := link.bytes.Load(), compressed.Size()*12/10+disk.data/1000
		t.Logf("%d MiB with %d MiB of data: downtime %.2f s; %d bytes on the link, %.3f times zstd -3 of the changes; the aim is %d",
			disk.size>>20, disk.data>>20, done.Downtime, sent, float64(sent)/float64(compressed.Size()), aim)

		if sent < compressed.Size()/2 || sent > aim {
			t.Error("the link has carried too much, or was bypassed")
		}
		if smaller > 0 && sent-smaller > disk.data/1024 { // half of the disk's hashes
			t.Errorf("the same changes took %d bytes more on the larger disk", sent-smaller)
		}

		smaller = sent
		v.expectHome()
	}
}
