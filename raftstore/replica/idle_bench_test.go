package replica

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/disk"
)

// BenchmarkIdleGroups measures an idle node with 200 groups, each with one small volume and a
// standby disk.
func BenchmarkIdleGroups(b *testing.B) {
	const groups, rest = 200, 4 * time.Second
	first := newSource(b, 0)
	n := newNode(b, nil, first, func(o *Options) { o.Nice = 1 })
	var specs []DiskSpec
	var points []ident.Point
	for i := range groups {
		src := newSource(b, uint64(i))
		src.packs, src.encoder = first.packs, first.encoder
		v := src.addVolume(64 << 10)
		v.write(0, src.random(4096))
		n.Advance(src.seal().entry)
		points = append(points, src.head)

		specs = append(specs, DiskSpec{
			ID:     ident.NewUUID(),
			Group:  src.group,
			Volume: v.id,
			Kind:   disk.Raw,
			Place:  filepath.Join(n.dir, fmt.Sprint(i)),
		})
	}

	follow := func() {
		n.SetDisks(specs)
		for i, p := range points {
			if err := n.WaitApplied(b.Context(), p, specs[i].ID); err != nil {
				b.Fatal(err)
			}
		}
	}

	follow()
	runtime.GC() // emptying sync.Pools takes two collections
	heap := heapInUse()

	for b.Loop() {
		n.close()
		began := time.Now()
		n.open()
		follow()
		b.ReportMetric(time.Since(began).Seconds(), "s-start")
		before := processorTime(b)
		time.Sleep(rest)
		b.ReportMetric(100*(processorTime(b)-before).Seconds()/rest.Seconds(), "%core")
	}

	files, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		b.Fatal(err)
	}

	b.ReportMetric(float64(len(files)), "files")
	b.ReportMetric(float64(heap)/(1<<20), "MiB-heap")
}
