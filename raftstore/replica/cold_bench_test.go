package replica

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/target/backoff"
)

// BenchmarkDeduplication measures the examination of cold packs after a first copy of programs,
// including its pauses. The node is idle, or is told throughout that large points arrive.
func BenchmarkDeduplication(b *testing.B) {
	const size = 192 << 20
	src, content := newSource(b, 1), make([]byte, size)
	src.encoder, src.large = codec.NewEncoder(codec.Options{AlwaysBulk: true, IndexBytes: -1}), true
	fillWithFiles(content, "/usr/bin", "/usr/lib")
	src.addVolume(size).write(0, content)

	p := src.seal()
	for _, state := range []string{"idle", "busy"} {
		b.Run(state, func(b *testing.B) {
			b.SetBytes(size)

			for b.Loop() {
				b.StopTimer()
				n := newNode(b, nil, src, func(o *Options) { o.Workers, o.RepackAfter = cores, time.Hour })
				n.Advance(p.entry)
				n.wait(p, false)
				n.close()
				n.open() // the first copy does not count as a running transfer

				ctx, stop := context.WithCancel(b.Context())
				var arriving sync.WaitGroup
				arriving.Go(func() {
					for state == "busy" && backoff.Sleep(ctx, 100*time.Millisecond) == nil {
						n.compactor.Postpone()
					}
				})

				stored, before := n.Usage().PackBytes, processorTime(b)
				b.StartTimer()
				n.shrink()
				b.StopTimer()
				b.ReportMetric((processorTime(b)-before).Seconds()*1e9/size, "cpu-ms/MB")
				b.ReportMetric(float64(n.Usage().PackBytes)/float64(stored), "size-ratio")
				stop()
				arriving.Wait()
				n.check(p)
				n.close()
				b.StartTimer()
			}
		})
	}
}
