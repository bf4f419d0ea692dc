package codec

import (
	"context"
	"fmt"
	"sync"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
)

// Parallel does work side by side.
type Parallel interface {
	// Size is how many calls it makes at a time, at most.
	Size() int
	// Each calls f with 0 to n-1, and returns when all calls have.
	Each(n int, f func(i int))
}

// openedFrame is a frame whose columns are decompressed. That is most of the work of decoding, and needs no other frame.
type openedFrame struct {
	reader  frameReader
	fresh   []ident.VolumeID
	scratch []byte
	err     error
}

var openedFrames = sync.Pool{New: func() any { return new(openedFrame) }}

// together decodes a pack, as many frames at a time as are opened side by side.
func (d *decoder) together(ctx context.Context, b []byte) error {
	own := d.frame.room
	defer func() { d.frame = frameReader{room: own} }()
	var frames []pack.Frame
	err := pack.Frames(b, func(f pack.Frame) error {
		err := readable(f)
		if frames = append(frames, f); err == nil && len(frames) == d.to.Parallel.Size() {
			err, frames = d.some(ctx, frames), frames[:0]
		}
		return err
	})
	if err != nil {
		return err
	}
	return d.some(ctx, frames)
}

// some opens frames side by side and decodes them in order.
func (d *decoder) some(ctx context.Context, frames []pack.Frame) error {
	opened := make([]*openedFrame, len(frames))
	for i := range opened {
		opened[i] = openedFrames.Get().(*openedFrame)
		defer openedFrames.Put(opened[i])
	}
	d.to.Parallel.Each(len(frames), func(i int) {
		o := opened[i]
		o.reader = frameReader{room: o.reader.room}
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
