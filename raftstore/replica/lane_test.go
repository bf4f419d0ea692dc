package replica

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/replica/internal/ingest"
	"github.com/weirstor/weir/replicate/codec"
)

// A database changes a few bytes at both ends of a page, so the chunks are far longer than the
// changes. That must not make the point start over in the lane for large points.
func TestEditedPagesAreDecodedOnce(t *testing.T) {
	const size, blocks = ingest.SmallChangeBytes * 5 / 4, ingest.SmallChangeBytes * 5 / 4 / leaf.BlockSize
	src := newSource(t, 1)
	v := src.addVolume(size)

	var decodes atomic.Int32
	n := newNode(t, vfs.NewMem(), src, func(o *Options) {
		o.Decode = func(ctx context.Context, read func(int) ([]byte, error), to codec.Target) error {
			decodes.Add(1)
			return codec.Decode(ctx, read, to)
		}
	})

	content := make([]byte, size)
	for at := 0; at < size; at += leaf.BlockSize {
		content[at], content[at+leaf.BlockSize-1] = 1, 1
	}

	v.write(0, content)
	p := src.seal()
	commit := p.entry.Commit
	commit.Volumes[0].Counts[classify.SmallData] = codec.ClassCount{
		Chunks:     blocks,
		HostBytes:  size,
		ShareBytes: 2 * blocks,
	}

	p.point = commit.Point()
	n.Advance(p.entry)
	n.wait(p, false)
	n.check(p)

	if decodes.Load() != 1 {
		t.Errorf("the point was decoded %d times", decodes.Load())
	}
}
