package export

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/weirstor/weir/appliance/transfer/extentcopy"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

// ErrMismatch means that the content does not match the point's commit. The output must not be
// used.
var ErrMismatch = errors.New("the content does not match the point's state hash")

// Range is target.Range, for commands, which may not import package target.
type Range = target.Range

// Source is a volume at a recovery point.
type Source interface {
	// Ranges lists the non-zero parts of the volume in [off, next), in address order.
	Ranges(ctx context.Context, off int64) (list []Range, next int64, err error)
	// Content returns a stream of the n bytes at off. The caller closes it.
	Content(ctx context.Context, off, n int64) (io.ReadCloser, error)
}

// Volume describes the volume to export.
type Volume struct {
	ID     ident.VolumeID
	Size   int64       // bytes
	State  leaf.State  // state hash from the recovery point's commit
	Scheme leaf.Scheme // of State

	// served is set if only the daemon knows the scheme. It is the daemon's state hash of the content
	// that was read so far.
	served *leaf.State
}

// ParseVolume builds a Volume from the text form of its ID and state hash.
func ParseVolume(id string, size int64, state string) (Volume, error) {
	v := Volume{Size: size}
	u, err := ident.ParseUUID(id)
	if err == nil {
		v.ID.UUID = u
		err = v.State.UnmarshalText([]byte(state))
	}
	if err != nil {
		return v, fmt.Errorf("volume to export: %w", err)
	}
	return v, nil
}

// Sink receives the content in address order. Zero blocks are skipped.
type Sink interface {
	// WriteAt writes p at off. It must not retain p.
	WriteAt(p []byte, off int64) (int, error)
	// Finish is called after all content has been written and verified. Everything is on stable
	// storage on return.
	Finish(size int64) error
}

// Run copies a volume to a sink. done, if not nil, is called with the offset reached. If the
// content does not match the point, Run returns ErrMismatch without calling Finish.
func Run(ctx context.Context, src Source, v Volume, to Sink, done func(bytes int64)) error {
	x := &exporter{v: v, done: done}
	x.copier = extentcopy.Copier{
		Read:      x.read,
		HoleBytes: leaf.BlockSize,
		Workers:   1,
		Write: func(p []byte, off int64) error {
			_, err := to.WriteAt(p, off)
			return err
		},
		Done: func(piece Range) { x.report(piece.End()) },
	}

	for off := int64(0); off < v.Size; {
		list, next, err := src.Ranges(ctx, off)
		if err != nil {
			return err
		}
		if next <= off {
			return fmt.Errorf("ranges from %d on end at %d", off, next)
		}

		for _, r := range list {
			if err := x.copy(ctx, src, r); err != nil {
				return err
			}
		}

		off = next
		x.report(off)
	}

	if v.served != nil {
		x.state = *v.served
	}
	if x.state != v.State {
		return fmt.Errorf("%w: got %v, want %v", ErrMismatch, x.state, v.State)
	}
	return to.Finish(v.Size)
}

type exporter struct {
	v      Volume
	done   func(int64)
	copier extentcopy.Copier
	stream io.Reader // the content of the current range
	state  leaf.State
	end    int64 // end offset of the previous range
}

func (x *exporter) report(at int64) {
	if x.done != nil {
		x.done(at)
	}
}

// copy copies one range, widened to whole blocks.
func (x *exporter) copy(ctx context.Context, src Source, r Range) error {
	off := r.Off / leaf.BlockSize * leaf.BlockSize
	end := min((r.Off+r.Len+leaf.BlockSize-1)/leaf.BlockSize*leaf.BlockSize, x.v.Size)
	if off = max(off, x.end); off >= end {
		return nil
	}

	x.end = end
	rd, err := src.Content(ctx, off, end-off)
	if err != nil {
		return err
	}

	x.stream = rd
	return errors.Join(x.copier.Copy(ctx, Range{Off: off, Len: end - off}), rd.Close())
}

// read fills p from the stream, which is at off, and adds its blocks to the state hash.
func (x *exporter) read(p []byte, off int64) error {
	if _, err := io.ReadFull(x.stream, p); err != nil {
		return fmt.Errorf("content at %d: %w", off, err)
	}
	if x.v.served == nil {
		x.state = x.state.Plus(x.v.shareOf(p, off))
	}
	return nil
}

// shareOf returns the share of the blocks in p, which is at off, in the state hash.
func (v Volume) shareOf(p []byte, off int64) (state leaf.State) {
	for block := range slices.Chunk(p, leaf.BlockSize) {
		state = state.Replace(v.ID, uint64(off/leaf.BlockSize), 0, v.Scheme.Of(off/leaf.BlockSize, block))
		off += leaf.BlockSize
	}
	return state
}
