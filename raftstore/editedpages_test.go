package raftstore

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/gatewaytest"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// vmGateway replicates a disk in rounds to a real node, and keeps no local copy.
type vmGateway struct {
	*gatewaytest.Machine
	t      *testing.T
	c      *testCluster
	remote *replicate.Remote
	socket atomic.Value // the syscall.Conn to the node
	disk   []byte
	rnd    *rand.Rand
	edits  int
}

const (
	vmDiskBytes = 8 << 20
	vmPageBytes = 8 << 10
	vmPartBytes = 2 << 20 // the limit for unsent changes, and twice the budget of the log
)

func newVMGateway(t *testing.T) *vmGateway {
	g := &vmGateway{
		t:    t,
		c:    startRealCluster(t, 1),
		disk: noise(1, vmDiskBytes),
		rnd:  rand.New(rand.NewPCG(testenv.Seed(t), 0)),
	}

	client, err := rpc.Dial(rpc.ClientOptions{
		Addresses: []string{g.relay(g.c.addrs["n1"])},
		TLS:       g.c.ca.Issue("gateway", "gw"),
	})
	g.must(err)
	g.remote = replicate.NewRemote(client)
	t.Cleanup(func() { g.must(client.Close()) })

	g.Machine = gatewaytest.NewMachine(t, vmDiskBytes)
	g.Start(g.remote)

	// Leaves that are stored before the key arrives are fetched again later, which the tests would count.
	testenv.Until(t, "the volume has the cluster's key", func() bool { return g.Volume.Scheme().Keyed() })
	g.Update(g.disk, 0, vmDiskBytes)
	g.Seal()
	g.verify()
	return g
}

// relay forwards one connection to the node, and records its socket. It returns its own address.
func (g *vmGateway) relay(node string) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	g.must(err)
	out, err := net.Dial("tcp", node)
	g.must(err)
	g.t.Cleanup(func() { _, _ = listener.Close(), out.Close() })

	go func() {
		in, err := listener.Accept()
		if err != nil {
			return
		}
		defer func() { _ = in.Close() }()

		g.socket.Store(in)
		go func() { _, _ = io.Copy(out, in) }()
		_, _ = io.Copy(in, out)
	}()

	return listener.Addr().String()
}

func (g *vmGateway) must(err error) {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
}

// linkBytes returns the bytes of the connection in both directions, with TLS and the headers of TCP
// and IP.
func (g *vmGateway) linkBytes() int {
	const headerBytes = 52
	raw, err := g.socket.Load().(syscall.Conn).SyscallConn()
	g.must(err)
	var info *unix.TCPInfo
	g.must(raw.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) }))
	g.must(err)
	return int(info.Bytes_acked+info.Bytes_received) + headerBytes*int(info.Segs_in+info.Segs_out)
}

// edit changes 16 bytes at a random position in each page of [off, end).
func (g *vmGateway) edit(off, end int) {
	for page := range slices.Chunk(g.disk[off:end], vmPageBytes) {
		at := g.rnd.IntN(vmPageBytes - 16)
		for i := range 16 {
			page[at+i] = byte(g.rnd.Uint32())
		}
		g.edits++
	}
}

// stage reads [off, end) and sends it in parts. Half of its blocks have changed.
func (g *vmGateway) stage(off, end int) {
	for ; off < end; off += 2 * vmPartBytes {
		g.Update(g.disk, off, min(end, off+2*vmPartBytes))
		g.Stage()
	}
}

// verify waits for the node to ingest all rounds, and compares its copy with the disk.
func (g *vmGateway) verify() {
	head, got := g.Head(), make([]byte, len(g.disk))
	for _, n := range g.c.nodes {
		testenv.Until(g.t, "the node has verified the point", func() bool { return n.store.Copies.Verified(head.Group) == head })
		d, err := n.Device(head, g.Volume.ID())
		g.must(err)
		if g.must(d.ReadAt(got, 0)); !bytes.Equal(got, g.disk) {
			g.t.Fatal("the node's copy differs from the disk")
		}
	}
}

// The disk is incompressible, so only deltas can save bytes.
//
//weir:extra
func TestBytesPerEditedPage(t *testing.T) {
	const half = vmDiskBytes / 2

	g := newVMGateway(t)
	measure := func(name string, most int, round func()) {
		before := g.linkBytes()
		g.edits = 0
		round()
		g.Seal()
		g.verify()
		perPage := (g.linkBytes() - before) / g.edits
		if t.Logf("%s: %d bytes for each edited page", name, perPage); perPage > most {
			t.Errorf("%s: want at most %d bytes", name, most)
		}
	}

	measure("small round", 200, func() {
		g.edit(0, half)
		g.Update(g.disk, 0, half)
	})

	measure("staged round", 200, func() {
		g.edit(0, vmDiskBytes)
		g.stage(0, vmDiskBytes)
	})

	measure("after an outage", 200, func() {
		g.Stop()
		for off := 0; off < half; off += half / 4 { // these rounds overflow the log
			g.edit(off, off+half/4)
			g.Update(g.disk, off, off+half/4)
			g.Seal()
		}
		g.edit(0, vmDiskBytes)
		g.Start(g.remote)
		g.stage(0, vmDiskBytes)
	})

	measure("full read after a restart in a staged round", 200, func() {
		g.edit(0, vmDiskBytes)
		g.stage(0, half)
		g.Stop()
		g.edit(0, half)
		g.Start(g.remote)
		g.stage(0, vmDiskBytes)
	})
}

//weir:extra
func TestDiskGrowsInStagedRound(t *testing.T) {
	g := newVMGateway(t)
	g.edit(0, vmPartBytes)
	g.stage(0, vmPartBytes)
	g.disk = append(g.disk, noise(2, vmPartBytes)...)
	g.must(g.Volume.Resize(int64(len(g.disk))))
	g.stage(vmDiskBytes, len(g.disk))
	before := g.linkBytes()
	g.edits = 0
	g.edit(0, len(g.disk))
	g.stage(0, len(g.disk))
	g.Seal()
	g.verify()

	if perPage := (g.linkBytes() - before) / g.edits; perPage > 200 {
		t.Errorf("%d bytes for each edited page", perPage)
	}
}
