package disk

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"golang.org/x/sys/unix"
)

// benchVolume is an in-memory volume that alternates between two points with known differences.
type benchVolume struct {
	*history
	changed []uint64 // blocks; nil: all
}

// newBenchVolume returns a volume of size bytes whose points differ in the changed blocks, or in
// all if changed is nil.
func newBenchVolume(size int, changed []uint64) *benchVolume {
	v := &benchVolume{history: newHistory(1), changed: changed}
	v.add(v.random(size))
	second := append([]byte(nil), v.points[0].content...)
	if changed == nil {
		copy(second, v.random(size))
	}
	for _, b := range changed {
		copy(second[b*4096:], v.random(4096))
	}
	v.add(second)
	return v
}

func (h *history) random(n int) []byte {
	b := make([]byte, n)
	for i := 0; i+8 <= n; i += 8 {
		x := h.rng.Uint64()
		for j := range 8 {
			b[i+j] = byte(x >> (8 * j))
		}
	}
	return b
}

// benchPoint has the class of ordinary content everywhere.
type benchPoint struct{ *moment }

func (p benchPoint) Blocks(first uint64, out []BlockInfo) error {
	err := p.moment.Blocks(first, out)
	for i := range out {
		out[i].Class = classify.LargeData
	}
	return err
}

// next makes the other content the newest point.
func (v *benchVolume) next() {
	last := v.points[len(v.points)-1]
	n := last.number + 1
	v.points = append(v.points[1:], &moment{
		h:       v.history,
		number:  n,
		content: v.points[0].content,
		point: ident.Point{
			Group:    v.group,
			Timeline: last.point.Timeline,
			End:      ident.Seq(n),
			Digest:   ident.Digest{byte(n), byte(n >> 8), 1},
		},
	})
}

func (v *benchVolume) Newest(...uint64) (Content, error) {
	return benchPoint{v.points[len(v.points)-1]}, nil
}

func (v *benchVolume) At(p ident.Point) (Content, error) {
	c, err := v.history.At(p)
	if err != nil {
		return nil, err
	}
	return benchPoint{c.(*moment)}, nil
}

func (v *benchVolume) Changed(_, to Content, f func(first, count uint64) error) error {
	if v.changed == nil {
		return f(0, uint64(to.Size()/4096))
	}
	for _, b := range v.changed {
		if err := f(b, 1); err != nil {
			return err
		}
	}
	return nil
}

// BenchmarkApply brings a raw disk from one point to the next. A full 256 MiB is compared with dd
// and fdatasync, and 50,000 scattered blocks of 512 MiB with plain pwrite and fdatasync, in the
// same iteration. Reading from the store is not included.
func BenchmarkApply(b *testing.B) {
	b.Run("large", func(b *testing.B) { benchLarge(b, 256<<20) })
	b.Run("patches", func(b *testing.B) { benchPatches(b, 512<<20, 50000) })
}

func benchDisk(b *testing.B, v *benchVolume, order *Scheduler) *Disk {
	d, err := New(Spec{
		ID:     ident.NewUUID(),
		Group:  v.group,
		Volume: v.volume,
		Kind:   Raw,
		Place:  filepath.Join(b.TempDir(), "disk"),
	}, Options{Dir: b.TempDir(), Precedence: order})
	if err != nil {
		b.Fatal(err)
	}
	if err := d.Follow(context.Background(), v); err != nil {
		b.Fatal(err)
	}

	b.Cleanup(func() {
		if err := d.Close(); err != nil {
			b.Error(err)
		}
	})
	return d
}

func benchLarge(b *testing.B, size int) {
	dd, err := exec.LookPath("dd")
	if err != nil {
		b.Skip("dd is not there")
	}

	v := newBenchVolume(size, nil)
	d := benchDisk(b, v, nil)
	dir := b.TempDir()
	from, to := filepath.Join(dir, "from"), filepath.Join(dir, "to")
	if err := os.WriteFile(from, v.points[0].content, 0o600); err != nil {
		b.Fatal(err)
	}

	b.SetBytes(int64(size))

	var ours, theirs time.Duration
	for b.Loop() {
		b.StopTimer()
		v.next()
		began := time.Now()

		if out, err := exec.Command(dd, "if="+from, "of="+to, "bs=1M", "conv=fdatasync,notrunc").CombinedOutput(); err != nil {
			b.Fatalf("%v: %s", err, out)
		}

		theirs += time.Since(began)
		b.StartTimer()
		began = time.Now()

		if err := d.Follow(context.Background(), v); err != nil {
			b.Fatal(err)
		}

		ours += time.Since(began)
	}

	b.ReportMetric(theirs.Seconds()/ours.Seconds(), "of-dd")
}

func benchPatches(b *testing.B, size, count int) {
	rng := rand.New(rand.NewPCG(1, 1))
	seen := map[uint64]bool{}
	for len(seen) < count {
		seen[rng.Uint64N(uint64(size/4096))] = true
	}

	var changed []uint64
	for i := range uint64(size / 4096) {
		if seen[i] {
			changed = append(changed, i)
		}
	}

	v := newBenchVolume(size, changed)
	d := benchDisk(b, v, nil)
	f, err := os.Create(filepath.Join(b.TempDir(), "plain"))
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = f.Close() }()

	if _, err := f.Write(v.points[0].content); err != nil {
		b.Fatal(err)
	}
	if err := f.Sync(); err != nil {
		b.Fatal(err)
	}

	var ours, theirs, cpu time.Duration
	for b.Loop() {
		v.next()
		theirs += plainWrites(b, f, v.points[1].content, changed)
		used := spent(b)
		began := time.Now()
		if err := d.Follow(context.Background(), v); err != nil {
			b.Fatal(err)
		}
		ours += time.Since(began)
		cpu += spent(b) - used
	}

	n := float64(count) * float64(b.N)
	b.ReportMetric(n/ours.Seconds(), "patches/s")
	b.ReportMetric(n/cpu.Seconds(), "patches/cpu-s")
	b.ReportMetric(n/theirs.Seconds(), "pwrites/s")
	b.ReportMetric(theirs.Seconds()/ours.Seconds(), "of-pwrites")
}

// BenchmarkBeside measures the latency of a 16-block change applied ten times a second: alone,
// while another disk of the node gets continuous large changes, and while that disk uses a separate
// scheduler.
func BenchmarkBeside(b *testing.B) {
	b.Run("nothing", func(b *testing.B) { benchBeside(b, nil, nil) })
	order := &Scheduler{}
	b.Run("large", func(b *testing.B) { benchBeside(b, order, order) })
	b.Run("heedless", func(b *testing.B) { benchBeside(b, &Scheduler{}, &Scheduler{}) })
}

// follow keeps applying points to a disk until stop is called. stop returns their number.
func (v *benchVolume) follow(b *testing.B, d *Disk) (stop func() int) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan int)
	go func() {
		for n := 0; ; n++ {
			v.next()
			if err := d.Follow(ctx, v); err != nil {
				if !errors.Is(err, context.Canceled) {
					b.Error(err)
				}
				ended <- n
				return
			}
		}
	}()

	return func() int {
		cancel()
		return <-ended
	}
}

func benchBeside(b *testing.B, own, others *Scheduler) {
	var changed []uint64
	for i := range uint64(16) {
		changed = append(changed, i*100)
	}

	v := newBenchVolume(16<<20, changed)
	d := benchDisk(b, v, own)
	stop := func() int { return 0 }
	if others != nil {
		large := newBenchVolume(256<<20, nil)
		stop = large.follow(b, benchDisk(b, large, others))
	}

	const every = 100 * time.Millisecond
	var took []time.Duration
	began := time.Now()
	for due := began; b.Loop(); due = due.Add(every) { // a late change delays the next ones, and that delay counts too
		time.Sleep(time.Until(due))
		v.next()
		if err := d.Follow(context.Background(), v); err != nil {
			b.Fatal(err)
		}
		took = append(took, time.Since(due))
	}

	beside := float64(stop()) * 256 / time.Since(began).Seconds()
	slices.Sort(took)
	b.ReportMetric(1000*took[len(took)/2].Seconds(), "median-ms")
	b.ReportMetric(1000*took[len(took)*9/10].Seconds(), "p90-ms")
	b.ReportMetric(1000*took[len(took)-1].Seconds(), "max-ms")
	b.ReportMetric(beside, "beside-MiB/s")
	b.ReportMetric(0, "ns/op") // would include the pauses
}

// plainWrites returns how long it takes to write blocks one by one, and to sync them.
func plainWrites(b *testing.B, f *os.File, content []byte, blocks []uint64) time.Duration {
	b.Helper()
	began := time.Now()
	for _, k := range blocks {
		if _, err := f.WriteAt(content[k*4096:(k+1)*4096], int64(k)*4096); err != nil {
			b.Fatal(err)
		}
	}
	if err := unix.Fdatasync(int(f.Fd())); err != nil {
		b.Fatal(err)
	}
	return time.Since(began)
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
