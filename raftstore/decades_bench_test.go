package raftstore

import (
	"io/fs"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
)

// BenchmarkDecades detects epochs that get slower as their number grows. It commits b.N small
// epochs of 200 groups on one node with default retention. At 1,000, 10,000, … and at the end it
// logs the time per epoch since the previous mark, and the storage sizes. Run it with -benchtime
// 100000x, or 1000000x and -timeout 1h.
func BenchmarkDecades(b *testing.B) {
	c := startCluster(b, 1)
	const groups = 200
	cl := c.client()
	var gateways []*testGateway
	for range groups {
		g := c.gateway()
		g.cl = cl
		g.mustOpen()
		gateways = append(gateways, g)
	}

	d := &decades{b: b, dir: c.dir, node: c.nodes["n1"], next: 1000, at: time.Now(), cpu: spent(b)}
	b.ResetTimer()

	var sent atomic.Int64
	var wg sync.WaitGroup
	for _, g := range gateways {
		wg.Go(func() {
			for sent.Add(1) <= int64(b.N) {
				p := randomPack(300)
				if _, err := g.send(g.next("", p), p); err != nil {
					b.Error(err)
					return
				}
				d.commit()
			}
		})
	}

	wg.Wait()
}

// decades logs the cost per epoch at each power of ten.
type decades struct {
	b    *testing.B
	dir  string
	node *Node

	mu         sync.Mutex
	made, last int
	next       int
	at         time.Time
	cpu        time.Duration
}

// commit counts an epoch. Other commits wait while a line is logged.
func (d *decades) commit() {
	d.mu.Lock()
	defer d.mu.Unlock()

	if d.made++; d.made < d.next && d.made < d.b.N || d.made < 1000 {
		return
	}

	n := float64(d.made - d.last)
	took, cpu := time.Since(d.at), spent(d.b)-d.cpu
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	kept, whole := d.points()
	d.b.Logf("%8d epochs: %6.0f µs for each, %6.0f of processor time; %d points, %d with wire packs, heap %d MiB, Raft %d MiB, packs %d MiB", d.made,
		took.Seconds()*1e6/n, cpu.Seconds()*1e6/n, kept, whole, m.HeapAlloc>>20, d.size("raft"), d.size("packs"))
	d.next *= 10
	d.last, d.at, d.cpu = d.made, time.Now(), spent(d.b)
}

// points returns the number of retained points, and of epochs that still have their wire packs.
func (d *decades) points() (kept int, whole uint64) {
	for _, g := range consensus.View(d.node.raft, (*meta.State).Groups) {
		kept += g.Points
		whole += g.Number - g.Released
	}
	return kept, whole
}

// size returns the size in MiB of the node's files below a directory.
func (d *decades) size(folder string) (mib int64) {
	_ = filepath.WalkDir(filepath.Join(d.dir, "n1", folder), func(_ string, e fs.DirEntry, err error) error {
		if err == nil && e.Type().IsRegular() {
			if info, err := e.Info(); err == nil { // skips files that were deleted meanwhile
				mib += info.Size()
			}
		}
		return nil
	})
	return mib >> 20
}
