package replica

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// BenchmarkReadBucket reads an incompressible 64 MiB volume sequentially in 1 MiB pieces from a
// real S3 server, with cold caches. It alternates that with plain GETs of all its objects by the
// same client.
func BenchmarkReadBucket(b *testing.B) {
	const size = 64 << 20
	p := newPool(b)
	src := newSource(b, 1)
	v := src.addVolume(size)
	for off := int64(0); off < size; off += 1 << 20 {
		v.write(off, src.random(1<<20))
	}

	q := src.seal()
	m := &member{pool: p, Bucket: realBucket(b)}
	n := newNode(b, vfs.NewMem(), src, func(o *Options) { o.Bucket, o.LiftAfter, o.frameCacheBytes = m, time.Hour, 1 })
	p.nodes = []*node{n}
	n.Advance(q.entry)
	n.wait(q, false)
	n.mustLift()
	p.indexed(n)

	pt, err := n.Point(q.point)
	if err != nil {
		b.Fatal(err)
	}

	buf := make([]byte, 1<<20)
	var weir, plain time.Duration
	bytes := int64(0)
	for b.Loop() {
		began := time.Now()
		for off := int64(0); off < size; off += int64(len(buf)) {
			if err := pt.ReadAt(v.id, buf, off); err != nil {
				b.Fatal(err)
			}
		}

		weir += time.Since(began)
		began = time.Now()

		for _, o := range p.all {
			got, err := m.Fetch(b.Context(), o.ID, 0, o.Size)
			if err != nil {
				b.Fatal(err)
			}
			bytes += int64(len(got))
		}

		plain += time.Since(began)
	}

	b.ReportMetric(float64(b.N)*size/1e6/weir.Seconds(), "MB/s")
	b.ReportMetric(float64(bytes)/1e6/plain.Seconds(), "plain-MB/s")
	b.ReportMetric(float64(b.N)*size/weir.Seconds()*plain.Seconds()/float64(bytes), "ratio")
}
