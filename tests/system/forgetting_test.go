package system

import (
	"encoding/binary"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
)

// BenchmarkForgetting measures the CPU time per epoch in `weir up` with 25 volumes, after about 100
// points have expired and after 20,000 have. In sync mode each FUA write is an epoch.
func BenchmarkForgetting(b *testing.B) {
	must := func(err error) {
		b.Helper()
		if err != nil {
			b.Fatal(err)
		}
	}

	ctx, dir := b.Context(), b.TempDir()
	args := []string{"up", "--nbd", "127.0.0.1:0", "--iscsi", "off", "--admin", "127.0.0.1:0"}
	for i := range 25 {
		args = append(args, "--volume", fmt.Sprintf("v%d:64M", i))
	}

	d, err := harness.Spec{
		Binary: weirBinary,
		Args:   args,
		Data:   filepath.Join(dir, "data"),
		Log:    filepath.Join(dir, "log"),
	}.Start(ctx)
	must(err)
	defer func() { must(d.Stop()) }()

	_, err = harness.Run(ctx, weirBinary, "group", "mode", "sync", "--admin", d.Addresses.Admin)
	must(err)
	c, err := client.Dial(d.Addresses.NBD, "v0")
	must(err)
	defer func() { _ = c.Close() }()

	written, sector := int64(0), make([]byte, 512)
	epochs := func(n int) (millisecondsEach float64) {
		before, err := d.Metric(ctx, "process_cpu_seconds_total", nil)
		must(err)

		for range n {
			written++
			binary.LittleEndian.PutUint64(sector, uint64(written))
			must(c.WriteAt(sector, written%200*4096, true))
		}

		_, err = harness.Run(ctx, weirBinary, "verify", "--admin", d.Addresses.Admin) // waits until the provider has ingested the points
		must(err)
		after, err := d.Metric(ctx, "process_cpu_seconds_total", nil)
		must(err)
		return (after - before) * 1000 / float64(n)
	}

	epochs(200)
	b.ReportMetric(epochs(1000), "ms/early-epoch")
	epochs(19_000)
	b.ReportMetric(epochs(1000), "ms/late-epoch")
}
