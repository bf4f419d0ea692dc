package replica

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/raftstore/clone"
	"github.com/weirstor/weir/raftstore/index"
)

// noPins pins nothing. A real pin costs one cluster commit.
type noPins struct{}

func (noPins) Pin(context.Context, ident.UUID, ident.Point, string) error { return nil }
func (noPins) Unpin(context.Context, ident.UUID) error                    { return nil }
func (noPins) Pinned(context.Context) ([]ident.UUID, error)               { return nil, nil }

// BenchmarkOpenPoint opens one of many retained points and reads 4 KiB with no frame in memory,
// both read-only and as a durable writable clone. Points after the first exist only as index
// entries. With WEIR_S3_SERVER it also reads from a real bucket.
func BenchmarkOpenPoint(b *testing.B) {
	for _, kept := range []int{10, 1000, 100000} {
		for _, where := range []string{"local", "s3"} {
			b.Run(fmt.Sprintf("kept=%d/%s", kept, where), func(b *testing.B) {
				n, v, point := manyPoints(b, kept, where == "s3")
				b.Run("read-only", func(b *testing.B) { openPoints(b, n, v, kept, point) })
				b.Run("clone", func(b *testing.B) { openClones(b, n, v, kept, point) })
			})
		}
	}
}

// manyPoints returns a node with kept points of a 1 MiB volume, each of which changed one slot.
func manyPoints(b *testing.B, kept int, s3 bool) (*node, *sourceVolume, ident.Point) {
	p := newPool(b)
	src := newSource(b, 1)
	v := src.addVolume(1 << 20)
	v.write(0, src.random(1<<20))
	first := src.seal()

	m := &member{pool: p}
	if s3 {
		m.Bucket = realBucket(b)
	}

	mem := vfs.NewMem()
	n := newNode(b, mem, src, func(o *Options) {
		if s3 {
			o.Bucket, o.LiftAfter = m, time.Hour
			p.nodes = append(p.nodes, nil)
		}
	})

	p.nodes = []*node{n}
	n.Advance(first.entry)
	n.wait(first, false)

	if s3 {
		n.mustLift()
		p.indexed(n)
	}

	for i := 2; i <= kept; i++ {
		addPoint(b, n, first, uint64(i))
	}

	n.close()
	dir := b.TempDir()
	if _, err := vfs.Clone(mem, vfs.Default, "node", filepath.Join(dir, "node")); err != nil {
		b.Fatal(err)
	}

	n.fs, n.dir = vfs.Default, filepath.Join(dir, "node")
	n.opt.FS, n.opt.Dir, n.opt.frameCacheBytes = n.fs, filepath.Join(n.dir, "replica"), 1
	n.open()
	p.join(n)
	return n, v, first.point
}

// addPoint adds a point to the index that zeroes or restores one block of a slot.
func addPoint(b *testing.B, n *node, first *sourcePoint, number uint64) {
	rec, err := n.store.Index.Points.Newest(first.point.Group)
	if err != nil {
		b.Fatal(err)
	}

	r, err := n.store.Index.NewReader()
	if err != nil {
		b.Fatal(err)
	}

	var was, origin index.Slot
	slot := number % 16
	if _, err := r.Lookup(1, slot, number, &was); err != nil {
		b.Fatal(err)
	}
	if _, err := r.Lookup(1, slot, 1, &origin); err != nil {
		b.Fatal(err)
	}
	if err := r.Close(); err != nil {
		b.Fatal(err)
	}

	now := was
	if k := number / 16 % 15; now[k+1].IsZero() {
		now[k+1] = origin[k+1]
	} else {
		now[k+1] = index.Block{}
	}

	in, err := n.store.Index.Begin(first.point.Group, number)
	if err != nil {
		b.Fatal(err)
	}
	if err := in.PutSlot(1, slot, &was, nil, &now); err != nil {
		b.Fatal(err)
	}

	next := *rec
	next.Number, next.Base, next.End = number, rec.Number, rec.End+1
	if err := in.Commit(&next); err != nil {
		b.Fatal(err)
	}
}

// realBucket is a bucket of an S3 server in a process of its own.
func realBucket(b *testing.B) *bucket.Bucket {
	s := buckettest.StartServer(b)
	at, err := bucket.ParseAddress(s.URL())
	if err != nil {
		b.Fatal(err)
	}

	account, err := bucket.LoadCredentials(s.Keys())
	if err != nil {
		b.Fatal(err)
	}

	client, err := bucket.NewS3(bucket.S3Options{Address: at, Keys: account})
	if err != nil {
		b.Fatal(err)
	}

	out, err := bucket.New(bucket.Options{Client: client, Cluster: ident.ClusterID{UUID: ident.UUID{1}}, Node: "n"})
	if err != nil {
		b.Fatal(err)
	}
	return out
}

// somePoint returns a random point, and the offset of a block that every point has.
func somePoint(first ident.Point, kept int) (ident.Point, int64) {
	first.End += ident.Seq(rand.IntN(kept))
	return first, int64(rand.IntN(16)) * index.SlotBytes
}

func openPoints(b *testing.B, n *node, v *sourceVolume, kept int, first ident.Point) {
	buf := make([]byte, 4096)
	for b.Loop() {
		at, off := somePoint(first, kept)
		p, err := n.Point(at)
		if err != nil {
			b.Fatal(err)
		}

		d, err := p.Device(v.id)
		if err == nil {
			err = d.ReadAt(buf, off)
		}
		if err != nil {
			b.Fatal(err)
		}
	}
}

func openClones(b *testing.B, n *node, v *sourceVolume, kept int, first ident.Point) {
	set, err := clone.Open(clone.Options{
		Dir:  b.TempDir(),
		Pins: noPins{},
		Base: func(p ident.Point, c clone.Volume) clone.Base {
			q, err := n.Point(p)
			if err != nil {
				b.Fatal(err)
			}
			d, err := q.Device(c.ID)
			if err != nil {
				b.Fatal(err)
			}
			return d
		},
	})
	if err != nil {
		b.Fatal(err)
	}
	defer set.Close()

	buf := make([]byte, 4096)
	for b.Loop() {
		at, off := somePoint(first, kept)
		c, err := set.Create(b.Context(), clone.Spec{
			Name:    "c",
			Group:   "g",
			Point:   at,
			Volumes: []clone.Volume{{ID: v.id, Name: "v", Size: 1 << 20, BlockSize: 512}},
		})
		if err == nil {
			err = c.Device("v").ReadAt(buf, off)
		}
		if err != nil {
			b.Fatal(err)
		}

		b.StopTimer()
		if err := set.Delete("c"); err != nil {
			b.Fatal(err)
		}

		b.StartTimer()
	}
}
