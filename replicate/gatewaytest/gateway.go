package gatewaytest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/tests/testenv"
)

// dir is the group's directory in the in-memory file system.
const dir = "/group"

// Gateway is a simulated gateway. It sends every large write in bulk packs, as if it were part of a
// burst. Only Die is safe for concurrent use.
type Gateway struct {
	t        testing.TB
	provider replicate.Provider
	id       ident.UUID
	fs       *vfstest.Mem
	group    *intercept.Group
	volume   *intercept.Volume
	ship     *replicate.Shipper
	stop     context.CancelFunc
	done     chan error

	mu struct {
		sync.Mutex
		arm  arm
		dead bool
	}
}

// New creates a group with a volume of size bytes and replicates it to provider. seed determines
// which unsynced writes survive a power loss. The gateway stops when the test ends.
func New(t testing.TB, provider replicate.Provider, size int64, seed uint64) *Gateway {
	t.Helper()
	g := &Gateway{t: t, provider: provider, id: ident.NewUUID(), fs: vfstest.NewMem(seed)}
	var err error
	if g.group, err = intercept.Create(dir, g.options()); err != nil {
		t.Fatal(err)
	}
	if g.volume, err = g.group.CreateVolume(intercept.VolumeSpec{Name: "v", Size: size, BlockSize: 512}); err != nil {
		t.Fatal(err)
	}

	g.start()
	t.Cleanup(g.halt)
	return g
}

func (g *Gateway) options() intercept.Options {
	return intercept.Options{LogBudget: 64 << 20, SegmentBytes: 1 << 20, FS: g.fs}
}

func (g *Gateway) start() {
	g.fs.SetHook(g.operation)
	ctx, cancel := context.WithCancel(context.Background())
	g.stop, g.done = cancel, make(chan error, 1)

	var provider replicate.Provider = &tapped{Provider: g.provider, gateway: g}
	if r, ok := g.provider.(remote); ok {
		provider = tappedRemote{provider, r}
	} else if l, ok := g.provider.(replicate.Deduplicator); ok {
		provider = tappedLender{provider, l}
	}

	content, _ := g.provider.(replicate.Content)
	g.ship = replicate.NewShipper(replicate.Options{
		Group:       g.group,
		GroupName:   "g",
		Provider:    provider,
		Content:     content,
		Gateway:     g.id,
		GatewayName: "gw",
		Logger:      slog.New(slog.DiscardHandler),
		CheckEvery:  50 * time.Millisecond,
		Codec:       codec.Options{AlwaysBulk: true},
	})

	go func(s *replicate.Shipper, done chan error) { done <- s.Run(ctx) }(g.ship, g.done)
}

// halt stops the shipper and the group.
func (g *Gateway) halt() {
	g.stop()
	<-g.done
	_ = g.group.Close() // fails after a power loss
}

// Group returns the group's ID.
func (g *Gateway) Group() ident.GroupID { return g.group.ID() }

// Status returns the status of the gateway's shipper.
func (g *Gateway) Status() replicate.Status { return g.ship.Status() }

// Volume returns the volume's ID.
func (g *Gateway) Volume() ident.VolumeID { return g.volume.ID() }

// Write writes and flushes, so that the data survives a power loss.
func (g *Gateway) Write(p []byte, off int64) {
	g.t.Helper()
	if err := errors.Join(g.volume.WriteAt(p, off, false), g.volume.Flush()); err != nil {
		g.t.Fatal(err)
	}
}

// Content returns the whole volume.
func (g *Gateway) Content() []byte {
	g.t.Helper()
	p := make([]byte, g.volume.Size())
	if err := g.volume.ReadAt(p, 0); err != nil {
		g.t.Fatal(err)
	}
	return p
}

// Seal ends the epoch. It fails if the gateway dies during the call.
func (g *Gateway) Seal() error {
	_, err := g.group.Seal(context.Background(), "")
	return err
}

// Commit seals, waits until the gateway has recorded the commit of all writes, and returns the
// head.
func (g *Gateway) Commit() ident.Point {
	g.t.Helper()
	end, err := g.group.Seal(context.Background(), "")
	if err != nil {
		g.t.Fatal(err)
	}

	testenv.Eventually(g.t, "the writes are committed", func() error {
		if g.group.Ledger().Committed.End < end {
			return fmt.Errorf("%d is not committed: shipper is %+v", end, g.ship.Status())
		}
		return nil
	})

	return g.group.Ledger().Committed
}

// Die cuts the gateway's power, so that later operations do not affect its files. It must not be
// called from one of the gateway's own steps, which return an error instead.
func (g *Gateway) Die() {
	g.mu.Lock()
	g.mu.dead = true
	g.mu.Unlock()
	g.fs.PowerOff()
}

// Restart waits for the goroutines of a dead gateway and reopens the group. It simulates a power
// loss, or only a process crash if power is false.
func (g *Gateway) Restart(power bool) {
	g.t.Helper()
	g.halt()

	if power {
		g.fs = g.fs.AfterPowerLoss()
	} else {
		g.fs = g.fs.AfterKill()
	}

	g.mu.Lock()
	g.mu.dead, g.mu.arm = false, arm{}
	g.mu.Unlock()

	var err error
	if g.group, err = intercept.Open(dir, g.options()); err != nil {
		g.t.Fatal(err)
	}
	if g.volume, err = g.group.Volume("v"); err != nil {
		g.t.Fatal(err)
	}

	g.start()
}
