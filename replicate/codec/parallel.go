package codec

import (
	"context"
	"fmt"
	"sync"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
)

// Parallel runs function calls concurrently.
type Parallel interface {
	// Size returns the maximum number of concurrent calls.
	Size() int
	// Each calls f for each i from 0 to n-1, and waits for all calls to return.
	Each(n int, f func(i int))
}

// openedFrame is a frame whose columns have been decompressed. Decompression is most of the work of
// decoding, and does not depend on other frames.
type openedFrame struct {
	reader  frameReader
	fresh   []ident.VolumeID
	scratch []byte
	err     error
}

var openedFrames = sync.Pool{New: func() any { return new(openedFrame) }}

// decodeParallel decodes a pack in batches of Parallel.Size frames.
func (d *decoder) decodeParallel(ctx context.Context, b []byte) error {
	own := d.frame.buffers
	defer func() { d.frame = frameReader{buffers: own} }()

	var frames []pack.Frame
	err := pack.Frames(b, func(f pack.Frame) error {
		err := readable(f)
		if frames = append(frames, f); err == nil && len(frames) == d.to.Parallel.Size() {
			err, frames = d.decodeBatch(ctx, frames), frames[:0]
		}
		return err
	})
	if err != nil {
		return err
	}
	return d.decodeBatch(ctx, frames)
}

// decodeBatch decompresses frames concurrently and then decodes them in order.
func (d *decoder) decodeBatch(ctx context.Context, frames []pack.Frame) error {
	opened := make([]*openedFrame, len(frames))
	for i := range opened {
		opened[i] = openedFrames.Get().(*openedFrame)
		defer openedFrames.Put(opened[i])
	}

	d.to.Parallel.Each(len(frames), func(i int) {
		o := opened[i]
		o.reader = frameReader{buffers: o.reader.buffers}
		o.fresh, o.scratch, o.err = o.reader.open(frames[i].Payload, frames[i].Type, o.fresh[:0], o.scratch)
	})

	for i, o := range opened {
		err := o.err
		if d.table = append(d.table, o.fresh...); err == nil && len(d.table) > MaxVolumes {
			err = corrupt("more than %d volumes", MaxVolumes)
		}
		if err == nil {
			d.frame = o.reader
			err = d.content(ctx)
		}
		if err != nil {
			return fmt.Errorf("frame at %d: %w", frames[i].At, err)
		}
	}

	return nil
}
