package raftstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// vmGateway replicates a disk in rounds to a real node, and keeps no local copy.
type vmGateway struct {
	t      *testing.T
	c      *testCluster
	id     ident.UUID
	remote *replicate.Remote
	socket atomic.Value // the syscall.Conn to the node
	group  *intercept.Group
	volume *intercept.Volume
	stop   func()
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
	g := &vmGateway{t: t, c: startRealCluster(t, 1), id: ident.NewUUID(), disk: noise(1, vmDiskBytes), rnd: rand.New(rand.NewPCG(testenv.Seed(t), 0))}
	traffic := new(rpc.Traffic)
	traffic.SetScheduler(func(conn, socket net.Conn) net.Conn {
		if g.socket.Swap(socket) != nil {
			t.Error("the gateway has opened a second connection, so its bytes cannot be counted")
		}
		return conn
	})
	client, err := rpc.Dial(rpc.ClientOptions{Addresses: slices.Collect(maps.Values(g.c.addrs)), TLS: g.c.ca.Issue("gateway", "gw"), Traffic: traffic})
	g.must(err)
	g.remote = replicate.NewRemote(client)
	g.group, err = intercept.Create(t.TempDir(), intercept.Options{LogBudget: vmPartBytes / 2})
	g.must(err)
	g.group.SetRounds(intercept.Rounds{PartialUpTo: intercept.FirstRound, Began: time.Now()}, time.Time{})
	g.must(g.group.SetLocalCopy(intercept.HashesOnly))
	g.volume, err = g.group.CreateVolume(intercept.VolumeSpec{Name: "v", Size: vmDiskBytes, BlockSize: 512})
	g.must(err)
	g.must(g.volume.SetCached(true))
	g.start(g.remote)
	t.Cleanup(func() {
		g.stop()
		g.must(errors.Join(g.group.Close(), client.Close()))
	})
	g.read(0, vmDiskBytes)
	g.seal()
	g.verify()
	return g
}

func (g *vmGateway) must(err error) {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
}

func (g *vmGateway) start(provider replicate.Provider) {
	ctx, cancel := context.WithCancel(context.Background())
	ship := replicate.NewShipper(replicate.Options{Group: g.group, GroupName: "g", Provider: provider, Content: g.remote, Gateway: g.id, GatewayName: "gw",
		Logger: slog.New(slog.NewTextHandler(g.t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn})), Codec: codec.Options{AlwaysBulk: true}})
	done := make(chan error, 1)
	go func() { done <- ship.Run(ctx); close(done) }()
	g.stop = func() { cancel(); g.must(<-done) }
}

// linkBytes returns the bytes of the connection in both directions, with TLS and the headers of TCP and IP.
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

// read writes the blocks of [off, end) whose leaves differ, as a round does.
func (g *vmGateway) read(off, end int) {
	have := make([]leaf.Leaf, (end-off)/leaf.BlockSize)
	g.group.BeginRound()
	g.must(g.volume.Leaves(have, int64(off/leaf.BlockSize)))
	for i, l := range have {
		at := off + i*leaf.BlockSize
		if block := g.disk[at:][:leaf.BlockSize]; leaf.Of(block) != l {
			g.must(g.volume.WriteAt(block, int64(at), false))
		}
	}
}

// stage reads [off, end) and sends it in parts. Half of its blocks have changed.
func (g *vmGateway) stage(off, end int) {
	for ; off < end; off += 2 * vmPartBytes {
		g.read(off, min(end, off+2*vmPartBytes))
		testenv.Eventually(g.t, "the part is staged", func() error { return errors.Join(g.group.StageRound(), g.committed()) })
		if !g.group.Ledger().Staged() {
			g.t.Fatal("the part was not staged")
		}
	}
}

func (g *vmGateway) seal() {
	_, err := g.group.SealRound(time.Now(), func(intercept.Rounds) error { return nil })
	g.must(err)
}

func (g *vmGateway) committed() error {
	if end := g.group.Ledger().Committed.End; end < g.group.LastSeq() {
		return fmt.Errorf("%d of %d records are committed", end, g.group.LastSeq())
	}
	return nil
}

// verify waits for the node to ingest all rounds, and compares its copy with the disk.
func (g *vmGateway) verify() {
	testenv.Eventually(g.t, "the round is committed", g.committed)
	head, got := g.group.Ledger().Committed, make([]byte, len(g.disk))
	for _, n := range g.c.nodes {
		testenv.Until(g.t, "the node has verified the point", func() bool { return n.store.Copies.Verified(g.group.ID()) == head })
		d, err := n.Device(head, g.volume.ID())
		g.must(err)
		if g.must(d.ReadAt(got, 0)); !bytes.Equal(got, g.disk) {
			g.t.Fatal("the node's copy differs from the disk")
		}
	}
}

// oneStepSigner drops the fields of a request that release 0.4.0 does not know.
type oneStepSigner struct{ *replicate.Remote }

func (s oneStepSigner) SignBlocks(ctx context.Context, q *rpc.SignBlocksRequest) (*rpc.SignBlocksReply, error) {
	q.Outline, q.Differing = false, nil
	return s.Remote.SignBlocks(ctx, q)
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
		g.seal()
		g.verify()
		perPage := (g.linkBytes() - before) / g.edits
		if t.Logf("%s: %d bytes for each edited page", name, perPage); perPage > most {
			t.Errorf("%s: want at most %d bytes", name, most)
		}
	}
	measure("small round", 200, func() {
		g.edit(0, half)
		g.read(0, half)
	})
	measure("staged round", 200, func() {
		g.edit(0, vmDiskBytes)
		g.stage(0, vmDiskBytes)
	})
	measure("after an outage", 200, func() {
		g.stop()
		for off := 0; off < half; off += half / 4 { // these rounds overflow the log
			g.edit(off, off+half/4)
			g.read(off, off+half/4)
			g.seal()
		}
		g.edit(0, vmDiskBytes)
		g.start(g.remote)
		g.stage(0, vmDiskBytes)
	})
	measure("full read after a restart in a staged round", 200, func() {
		g.edit(0, vmDiskBytes)
		g.stage(0, half)
		g.stop()
		g.edit(0, half)
		g.start(g.remote)
		g.stage(0, vmDiskBytes)
	})
	measure("staged round with the signatures of release 0.4.0", 460, func() {
		g.stop()
		g.start(oneStepSigner{g.remote})
		g.edit(0, vmDiskBytes)
		g.stage(0, vmDiskBytes)
	})
}

//weir:extra
func TestDiskGrowsInStagedRound(t *testing.T) {
	g := newVMGateway(t)
	g.edit(0, vmPartBytes)
	g.stage(0, vmPartBytes)
	g.disk = append(g.disk, noise(2, vmPartBytes)...)
	g.must(g.volume.Resize(int64(len(g.disk))))
	g.stage(vmDiskBytes, len(g.disk))
	before := g.linkBytes()
	g.edits = 0
	g.edit(0, len(g.disk))
	g.stage(0, len(g.disk))
	g.seal()
	g.verify()
	if perPage := (g.linkBytes() - before) / g.edits; perPage > 200 {
		t.Errorf("%d bytes for each edited page", perPage)
	}
}
