package replica

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// uncache evicts the files below dir from the page cache.
func uncache(b *testing.B, dir string) {
	b.Helper()
	err := filepath.Walk(dir, func(path string, info os.FileInfo, err error) error {
		if err != nil || !info.Mode().IsRegular() {
			return err
		}

		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer func() { _ = f.Close() }()

		if err := unix.Fdatasync(int(f.Fd())); err != nil {
			return err
		}
		return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
	})
	if err != nil {
		b.Fatal(err)
	}
}

// BenchmarkColdRead reads an uncached 256 MiB point, compressible and not, and a raw file with the
// same content on the same disk: sequentially in 1 MiB pieces, and 2,000 random 4 KiB blocks. The
// two alternate part by part, in changing order, so that a busy disk slows both equally. It reports
// the file's time divided by the point's, and the point's CPU time divided by the file's. The frame
// cache holds one frame.
func BenchmarkColdRead(b *testing.B) {
	const size = 256 << 20
	for _, compressible := range []bool{false, true} {
		src, v, p := benchSource(b, size, compressible)
		n := newNode(b, nil, src, func(o *Options) { o.frameCacheBytes = 1 })
		n.Advance(p.entry)
		n.wait(p, false)

		raw := filepath.Join(n.dir, "raw")
		if err := os.WriteFile(raw, v.content, 0o600); err != nil {
			b.Fatal(err)
		}

		for _, c := range []coldRead{{"sequential1m", 1 << 20, size >> 20, 16, nil}, {"random4k", 4096, 2000, 100, rand.New(rand.NewPCG(1, 3))}} {
			b.Run(fmt.Sprintf("%s/compressible=%v", c.name, compressible), func(b *testing.B) {
				var ours, theirs timed
				buf := make([]byte, c.bytes)
				for b.Loop() {
					uncache(b, n.dir)
					f, err := os.Open(raw)
					if err != nil {
						b.Fatal(err)
					}

					q, err := n.Point(p.point)
					if err != nil {
						b.Fatal(err)
					}

					sides := []func(offs []int64){
						func(offs []int64) {
							theirs.reads(b, offs, func(off int64) error { _, err := f.ReadAt(buf, off); return err })
						},
						func(offs []int64) {
							ours.reads(b, offs, func(off int64) error { return q.ReadAt(v.id, buf, off) })
						},
					}

					for first := 0; first < c.count; first += c.part {
						offs := c.offsets(first, size)
						turn := first / c.part % 2
						sides[turn](offs)
						sides[1-turn](offs)
					}

					if err := f.Close(); err != nil {
						b.Fatal(err)
					}
				}

				mib := float64(b.N) * float64(c.bytes) * float64(c.count) / (1 << 20)
				b.ReportMetric(theirs.took.Seconds()/ours.took.Seconds(), "of-raw")
				b.ReportMetric(ours.cpu.Seconds()/theirs.cpu.Seconds(), "cpu-of-raw")
				b.ReportMetric(mib/ours.took.Seconds(), "MiB/s")
				b.ReportMetric(mib/theirs.took.Seconds(), "raw-MiB/s")
			})
		}
	}
}

// coldRead is a read pattern: count reads of the given size, in parts. It is sequential if rng is
// nil.
type coldRead struct {
	name               string
	bytes, count, part int
	rng                *rand.Rand
}

// offsets returns the offsets of the part that begins with read number first.
func (c coldRead) offsets(first, size int) []int64 {
	var offs []int64
	for i := first; i < min(first+c.part, c.count); i++ {
		k := i
		if c.rng != nil {
			k = c.rng.IntN(size / c.bytes)
		}
		offs = append(offs, int64(k)*int64(c.bytes))
	}
	return offs
}

// timed is an elapsed time and a CPU time.
type timed struct{ took, cpu time.Duration }

func (t *timed) reads(b *testing.B, offs []int64, read func(off int64) error) {
	b.Helper()
	cpu := spent(b)
	began := time.Now()
	for _, off := range offs {
		if err := read(off); err != nil {
			b.Fatal(err)
		}
	}
	t.took += time.Since(began)
	t.cpu += spent(b) - cpu
}

// spent returns the CPU time that the process has used so far.
func spent(b *testing.B) time.Duration {
	b.Helper()
	var r unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &r); err != nil {
		b.Fatal(err)
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}
