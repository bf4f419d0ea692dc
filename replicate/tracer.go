package replicate

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/classify/trace"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/pack"
)

// tracedPartsMax bounds the lines for one epoch of a first sync.
const tracedPartsMax = 600

// tracer records what the hosts' writes cost in each epoch. It is used by one goroutine.
type tracer struct {
	options  codec.Options
	interval time.Duration // of the group's epochs
	previous time.Time     // when the previous epoch was sealed, if that was traced during a first sync
}

func inFirstSync(volumes []intercept.EpochVolume) bool {
	return slices.ContainsFunc(volumes, func(v intercept.EpochVolume) bool { return v.HostOnly != nil })
}

// record adds an epoch to w, unless w is nil. changes has one item for each of volumes, and packs
// is the result of encoding them.
func (t *tracer) record(ctx context.Context, w *trace.Writer, sealed time.Time, volumes []intercept.EpochVolume, changes []codec.VolumeChange, packs []pack.Ref) error {
	previous := t.previous
	t.previous = time.Time{}
	if w == nil {
		return nil
	}

	if !inFirstSync(volumes) {
		e, err := price(ctx, changes, packs)
		if err != nil {
			return fmt.Errorf("computing encoding sizes for a trace: %w", err)
		}
		w.Epoch(e)
		return nil
	}

	// An epoch of a first sync lasts until the previous piece has been sent, but a reader takes
	// each line for one interval.
	parts := int64(1)
	if !previous.IsZero() && t.interval > 0 {
		parts = int64((sealed.Sub(previous) + t.interval/2) / t.interval)
		parts = min(max(parts, 1), tracedPartsMax)
	}

	t.previous = sealed
	part := t.priceHostWrites(ctx, volumes, changes).Divided(parts)
	for range parts {
		w.Epoch(part)
	}

	return nil
}

// priceHostWrites encodes an epoch once more, without the pieces of first syncs. If old content
// that the provider never had cannot be read, the writes count with their full size.
func (t *tracer) priceHostWrites(ctx context.Context, volumes []intercept.EpochVolume, changes []codec.VolumeChange) trace.Epoch {
	changes = slices.Clone(changes)
	var written int64
	for i, v := range volumes {
		c := &changes[i]
		c.Stored = nil

		if host := v.HostOnly; host != nil {
			*c = codec.VolumeChange{
				Volume:      c.Volume,
				Size:        c.Size,
				Map:         c.Map,
				Sensitivity: c.Sensitivity,
				Extents:     codecExtents(host.Extents),
				Old:         host.Old,
				New:         host.New,
			}
		}

		for _, x := range c.Extents {
			if !x.Zero {
				written += x.Len
			}
		}
	}

	uncompressed := trace.Epoch{Host: written, Changed: written, Wire: written}
	options := t.options
	options.IndexBytes = -1 // the index of the group's encoder must have only content that the provider has
	options.WarmBytes = -1

	sum, err := codec.NewEncoder(options).Encode(ctx, changes, func(pack.Pack) error { return nil })
	if err != nil {
		return uncompressed
	}

	e, err := price(ctx, changes, sum.Packs)
	if err != nil {
		return uncompressed
	}
	return e
}

func price(ctx context.Context, changes []codec.VolumeChange, packs []pack.Ref) (e trace.Epoch, err error) {
	err = inBackground(func() (err error) {
		e, err = codec.PriceFixed(ctx, changes)
		return err
	})
	for _, r := range packs {
		e.Wire += int64(r.Size)
	}
	return e, err
}
