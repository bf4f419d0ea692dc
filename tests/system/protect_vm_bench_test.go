package system

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	nbdclient "github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// The benchmarks of this file measure the costs of protecting a VM. Each also checks the copy that
// it has measured.

// medianOf sorts values, and returns their median.
func medianOf(values []float64) float64 {
	slices.Sort(values)
	return values[len(values)/2]
}

// BenchmarkVMRound measures a round with one write to each of two sparse disks. The two sizes take
// turns.
func BenchmarkVMRound(b *testing.B) {
	ctx, libvirt := testContext(b, time.Hour), virttest.Start(b)
	gateway := start(b, ctx, upSpec(b))
	vms := []*protectedVM{
		newVMBeside(b, ctx, gateway, vmtest.Options{Name: "10gib", Libvirt: libvirt, Size: 10 << 30}),
		newVMBeside(b, ctx, gateway, vmtest.Options{Name: "1tib", Libvirt: libvirt, Size: 1 << 40}),
	}

	for _, p := range vms {
		p.protect(p.Name, "--every", "1h")
		p.awaitFirstCopy()
		b.Logf("the first copy of %s took %.2f s", p.Name, p.status().Last.Seconds)
	}

	seconds := map[string][]float64{}
	for i := 0; b.Loop(); i++ {
		for _, p := range vms {
			p.write(2)
			p.checkSnapshot(fmt.Sprint("s", i))
			seconds[p.Name] = append(seconds[p.Name], p.status().Last.Seconds)
		}
	}

	for name, s := range seconds {
		b.ReportMetric(medianOf(s), "median-s/"+name)
		b.ReportMetric(slices.Max(s), "longest-s/"+name)
	}
}

// BenchmarkVMWriteRate compares the writes of a protected VM between rounds with those of an
// unprotected one. They take turns.
func BenchmarkVMWriteRate(b *testing.B) {
	ctx := testContext(b, time.Hour)
	protected := newProtectedVM(b, ctx, vmtest.Options{Size: 10 << 30})
	unprotected := newVMBeside(b, ctx, nil, vmtest.Options{Size: 10 << 30})

	rate := func(p *protectedVM) float64 {
		const writes = 200
		began := time.Now()
		p.write(writes)
		return writes / time.Since(began).Seconds()
	}

	protected.protect("web", "--every", "1h")
	protected.awaitFirstCopy()
	protected.checkSnapshot("first") // from now on each disk has two bitmaps

	var rates, ratios []float64
	for b.Loop() {
		without := rate(unprotected)
		rates, ratios = append(rates, without), append(ratios, rate(protected)/without)
	}

	protected.checkSnapshot("last")
	b.ReportMetric(medianOf(rates), "unprotected-writes/s")
	b.ReportMetric(medianOf(ratios), "ratio")
}

// halfCompressible fills b with content that compresses to about half.
func halfCompressible(b []byte, rng *rand.Rand) {
	for i := 0; i < len(b); i += 8 {
		binary.LittleEndian.PutUint64(b[i:], rng.Uint64()&0x0f0f0f0f0f0f0f0f)
	}
}

// newFullVM starts a VM whose raw disk is full of data.
func newFullVM(b *testing.B, ctx context.Context, opt vmtest.Options) *protectedVM {
	p := newVMBeside(b, ctx, nil, opt)
	content := make([]byte, opt.Size)
	halfCompressible(content, rand.New(rand.NewPCG(1, 1)))
	p.restart(func() {
		p.Stop()
		p.must(os.WriteFile(p.Images[1], content, 0o600))
		p.Tool("sync", p.Images[1])
	})
	return p
}

// protectUnlimited is protect without a limit for the scratch space.
func (p *protectedVM) protectUnlimited(every string) {
	p.protect("web", "--every", every, "--scratch", p.Scratch)
}

// BenchmarkVMFirstCopy compares a first copy with nbdcopy to an attached volume, each until the
// provider has stored everything.
func BenchmarkVMFirstCopy(b *testing.B) {
	const size = 512 << 20
	testenv.Need(b, "nbdcopy")

	ctx := testContext(b, time.Hour)
	p := newFullVM(b, ctx, vmtest.Options{Libvirt: virttest.Start(b), Size: size})
	timed := func(volume string, flags []string, transfer func()) float64 {
		p.gateway = start(b, ctx, upSpec(b, flags...))
		began := time.Now()
		transfer()
		p.weir("wait", volume)
		took := time.Since(began)
		_, err := p.gateway.Client.CreateSnapshot(ctx, cmp.Or(p.machine, api.DefaultGroup), "copy")
		p.must(err)
		p.Tool("qemu-img", "compare", "--force-share", "-f", "raw", "-F", "raw", p.Images[1], nbdURI(p.gateway, volume+"@copy"))
		p.must(cmp.Or(p.gateway.Stop(), os.RemoveAll(p.gateway.Data)))
		return size / 1e6 / took.Seconds()
	}

	var overNBD, firstCopy, ratios []float64
	for b.Loop() {
		p.machine = ""
		attached := timed("v", []string{"--writes", "cached", "--volume", fmt.Sprint("v:", size)}, func() {
			p.Tool("nbdcopy", "--connections=1", "--flush", p.Images[1], nbdURI(p.gateway, "v"))
		})
		p.machine = "web"
		protected := timed("web-hdb", nil, func() {
			p.protectUnlimited("1h")
			p.awaitFirstCopy()
		})
		overNBD, firstCopy, ratios = append(overNBD, attached), append(firstCopy, protected), append(ratios, protected/attached)
	}

	b.Logf("ratios: %.2f", ratios)
	b.ReportMetric(medianOf(overNBD), "nbd-MB/s")
	b.ReportMetric(medianOf(firstCopy), "first-copy-MB/s")
	b.ReportMetric(medianOf(ratios), "ratio")
}

// BenchmarkVMPause measures the longest write of a guest that overwrites random places of a full
// disk.
func BenchmarkVMPause(b *testing.B) {
	b.Run("qmp", func(b *testing.B) { benchmarkVMPause(b, nil) })
	b.Run("libvirt", func(b *testing.B) { benchmarkVMPause(b, virttest.Start(b)) })
}

func benchmarkVMPause(b *testing.B, libvirt *virttest.Daemon) {
	const size = 256 << 20
	ctx, rng, block := testContext(b, time.Hour), rand.New(rand.NewPCG(1, 2)), make([]byte, 4096)
	p := newFullVM(b, ctx, vmtest.Options{Libvirt: libvirt, Size: size})
	p.gateway = start(b, ctx, upSpec(b))

	stop := p.writeUntil(func() error {
		halfCompressible(block, rng)
		_, err := p.Disk(1).WriteAt(block, rng.Int64N(size/4096)*4096)
		return err
	})

	longest := map[string]time.Duration{}
	measure := func(name string, during func()) {
		p.LongestWrite()
		during()
		longest[name] = max(longest[name], p.LongestWrite())
	}

	inRound := func() {
		for !p.stopInRound(50 * time.Millisecond) {
		}
	}

	measure("unprotected", func() { time.Sleep(2 * time.Second) })
	measure("first-copy", func() {
		p.protectUnlimited("500ms")
		p.awaitFirstCopy()
	})

	for b.Loop() {
		measure("rounds", func() {
			for range 3 {
				p.awaitRound()
			}
		})

		measure("killed", func() {
			inRound()
			p.must(p.gateway.Kill())
			p.awaitNoBackup()
			p.gateway = start(b, ctx, p.gateway.Spec)
			p.awaitRound()
		})

		measure("stopped", func() {
			inRound()
			time.Sleep(10 * time.Second)
			p.continueGateway()
			p.awaitRound()
		})
	}

	stop()
	p.weir("snapshot", "create", "web-hdb@last")
	p.Tool("qemu-img", "compare", "--force-share", "-f", "raw", "-F", "raw", p.Images[1], nbdURI(p.gateway, "web-hdb@last"))

	for name, d := range longest {
		b.ReportMetric(d.Seconds(), "s/"+name)
	}
}

// vmVolumeWriter adapts an NBD client to io.WriterAt.
type vmVolumeWriter struct{ *nbdclient.Client }

func (w vmVolumeWriter) WriteAt(b []byte, off int64) (int, error) {
	return len(b), w.Client.WriteAt(b, off, false)
}

// BenchmarkVMLink makes the same scattered writes of 4 KiB to a full disk of a VM and to an
// attached volume, with a recovery point after every 200.
func BenchmarkVMLink(b *testing.B) {
	for b.Loop() {
		benchmarkVMLink(b)
	}
}

func benchmarkVMLink(b *testing.B) {
	const size = 32 << 20
	ctx := testContext(b, time.Hour)
	p := newProtectedVM(b, ctx, vmtest.Options{Size: size})
	workload := func(d *harness.Daemon, group string, disk io.WriterAt) float64 {
		rng, content := rand.New(rand.NewPCG(1, 1)), make([]byte, size)
		point := func(name string) float64 {
			_, err := d.Client.CreateSnapshot(ctx, group, name)
			p.must(err)
			sent, err := d.Metric(ctx, "weir_wire_bytes_total", map[string]string{"group": group})
			p.must(err)
			return sent
		}

		halfCompressible(content, rng)
		for off := 0; off < size; off += 1 << 20 {
			_, err := disk.WriteAt(content[off:off+1<<20], int64(off))
			p.must(err)
		}

		before, after := point("full"), 0.0
		for i := range 10 {
			for range 200 {
				off := rng.IntN(size/4096) * 4096
				halfCompressible(content[off:off+4096], rng)
				_, err := disk.WriteAt(content[off:off+4096], int64(off))
				p.must(err)
			}
			after = point(fmt.Sprint("s", i))
		}

		return after - before
	}

	p.protect("web", "--every", "1h")
	p.awaitFirstCopy()
	protected := workload(p.gateway, "web", p.Disk(1))

	attached := start(b, ctx, upSpec(b, "--volume", fmt.Sprint("v:", size)))
	c, err := nbdclient.Dial(attached.Addresses.NBD, "v")
	p.must(err)
	defer c.Close()

	direct := workload(attached, api.DefaultGroup, vmVolumeWriter{c})
	p.Tool("qemu-img", "compare", "-f", "raw", "-F", "raw", nbdURI(attached, "v@s9"), nbdURI(p.gateway, "web-hdb@s9"))
	b.ReportMetric(direct, "attached-bytes")
	b.ReportMetric(protected, "protected-bytes")
	b.ReportMetric(protected/direct, "ratio")
}
