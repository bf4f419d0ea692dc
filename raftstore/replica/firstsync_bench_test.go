package replica

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/tests/testenv"
)

// BenchmarkFirstSync measures the node's share of an initial sync: from wire packs in memory, in 64
// MiB epochs, until a standby disk holds the last one.
func BenchmarkFirstSync(b *testing.B) {
	for _, kind := range []string{"programs", "random"} {
		b.Run(kind, func(b *testing.B) {
			const size, epoch = 256 << 20, 64 << 20
			src := newSource(b, 1)
			content := src.random(size)
			if kind == "programs" {
				fillWithFiles(content, "/usr/bin", "/usr/lib")
			}

			v := src.addVolume(size)
			for off := 0; off < size; off += epoch {
				v.write(int64(off), content[off:off+epoch])
				src.seal().content = nil
			}

			v.content = nil
			b.SetBytes(size)
			var spent time.Duration
			for b.Loop() {
				spent += firstSync(b, src)
			}

			b.ReportMetric(spent.Seconds()*1e9/size/float64(b.N), "cpu-ms/MB")
		})
	}
}

// firstSync gives all points of src to a new node with a disk, and returns the CPU time that took.
func firstSync(b *testing.B, src *source) time.Duration {
	b.StopTimer()
	n := newNode(b, nil, src, nil)
	n.SetDisks([]DiskSpec{{
		ID:     ident.NewUUID(),
		Group:  src.group,
		Volume: src.volumes[0].id,
		Kind:   disk.Raw,
		Place:  filepath.Join(n.dir, "disk.raw"),
	}})

	runtime.GC()
	b.StartTimer()
	before := processorTime(b)

	for _, p := range src.points {
		for _, ref := range p.entry.Commit.Packs {
			if err := n.opt.Packs.Put(src.group, ref.ID, src.packs.get(ref.ID)); err != nil {
				b.Fatal(err)
			}
		}
		n.Advance(p.entry)
	}

	n.wait(src.points[len(src.points)-1], true)
	spent := processorTime(b) - before
	b.StopTimer()
	b.ReportMetric(float64(n.Usage().PackBytes)/1e6, "MB-stored")
	n.close()

	if err := os.RemoveAll(n.dir); err != nil {
		b.Fatal(err)
	}

	b.StartTimer()
	return spent
}

func processorTime(tb testing.TB) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		tb.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// fillWithFiles fills p with as many readable files from the given directories as it can.
func fillWithFiles(p []byte, folders ...string) {
	for _, dir := range folders {
		_ = filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
			if len(p) == 0 {
				return fs.SkipAll
			}
			if err == nil && e.Type().IsRegular() {
				b, _ := os.ReadFile(path)
				p = p[copy(p, b):]
			}
			return nil
		})
	}
}

// BenchmarkMemory floods a node with a large point for each of 16 groups with a disk, and reports
// the peak memory use. Run one budget at a time, or the second reuses the first one's decoders.
func BenchmarkMemory(b *testing.B) {
	src := newSource(b, 1)
	v := src.addVolume(32 << 20)
	v.write(0, src.words(32<<20))
	commit := *src.seal().entry.Commit
	defer debug.SetGCPercent(debug.SetGCPercent(5)) // the live heap is known only after a collection

	for _, budget := range []int64{memoryMin, memoryDefault} {
		b.Run(fmt.Sprint(budget>>20, "MiB"), func(b *testing.B) {
			runtime.GC() // emptying sync.Pools takes two collections

			before, most, live := heapInUse(), uint64(0), []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
			for b.Loop() {
				n := newNode(b, nil, src, func(o *Options) { o.MemoryBytes, o.Workers = budget, 8 })
				var specs []DiskSpec
				for i := range 16 {
					c := commit
					c.Group.UUID = ident.NewUUID()
					n.Advance(Entry{Number: 1, Commit: &c})
					specs = append(specs, DiskSpec{
						ID:     c.Group.UUID,
						Group:  c.Group,
						Volume: v.id,
						Kind:   disk.Raw,
						Place:  filepath.Join(n.dir, fmt.Sprint(i)),
					})
				}

				n.SetDisks(specs)
				testenv.Until(b, "all disks show the point", func() bool {
					metrics.Read(live)
					most = max(most, live[0].Value.Uint64())
					return len(slices.DeleteFunc(n.Disks(), func(d DiskStatus) bool { return d.Number == 0 })) == len(specs)
				})

				n.close()
			}

			b.ReportMetric(float64(most-before)/(1<<20), "MiB-most")
		})
	}

	runtime.KeepAlive(src)
}
