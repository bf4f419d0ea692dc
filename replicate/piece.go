package replicate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// piece holds what a commit needs to advance the boundaries of some volumes. Its blocks are read at
// whichever point is the newest at the time. Those that later commits write are read again.
type piece struct {
	parts   []*piecePart                  // nil until all are read
	written map[ident.VolumeID]ranges.Set // the blocks that commits have written since the reading began
	bytes   int64                         // the most data that is read again
	outcome chan error                    // receives one value when the piece is used or given up
}

// piecePart is the part of a piece in one volume.
type piecePart struct {
	volume        ident.VolumeID
	before, after leaf.Scheme
	changes       []blockChange // of the blocks with data
}

// blockChange is the amount by which the conversion of a block changes the state hash.
type blockChange struct {
	block int64
	by    leaf.State
}

const (
	// A request to the provider covers more blocks than a local read, because it costs a round trip.
	localRunBlocks  = readBytesMax / leaf.BlockSize
	remoteRunBlocks = 4096

	pieceCallTimeout = 20 * time.Second // a call is retried until a node has ingested the point
)

// readPiece returns the parts of the next piece, which has about limit bytes of data.
func readPiece(ctx context.Context, group *intercept.Group, content Content, limit int64) (parts []*piecePart, failure error) {
	left := int(blockdiff.Blocks(limit))
	for _, v := range group.Volumes() {
		if v.Scheme().Keyed() || left <= 0 {
			continue
		}

		part, err := readPart(ctx, group, content, v, left)
		if err != nil { // the other volumes continue
			failure = cmp.Or(failure, fmt.Errorf("volume %s: %w", v.Name(), err))
			continue
		}
		parts, left = append(parts, part), left-len(part.changes)
	}

	if parts == nil {
		return nil, cmp.Or(failure, errPieceUnused)
	}
	return parts, nil
}

// readPart reads v from its boundary on, until it has found limit blocks with data.
func readPart(ctx context.Context, group *intercept.Group, content Content, v *intercept.Volume, limit int) (*piecePart, error) {
	part := &piecePart{volume: v.ID(), before: v.Scheme()}
	r := newPieceReader(group, v.ID())
	next, full := part.before.Boundary, false
	for next < leaf.AllBlocks && !full {
		err := v.ReadCommitted(func(view intercept.LeafView, point ident.Point) (err error) {
			r.local, r.remote = view, PointView{content: content, point: point, volume: v.ID(), size: v.Size()}
			next = r.dataFrom(leaf.Span{From: next, To: leaf.AllBlocks})
			if full = len(part.changes) >= limit; !full && next < leaf.AllBlocks {
				part.changes, next, err = r.readRun(ctx, part.changes, leaf.Span{From: next, To: leaf.AllBlocks})
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}

	part.after = r.key.Below(next)
	return part, nil
}

// noteWrites records the writes of a committed epoch.
func (p *piece) noteWrites(volumes []intercept.EpochVolume) {
	for _, v := range volumes {
		if v.Scheme.Keyed() {
			continue
		}

		blocks := make([]target.Range, len(v.Extents))
		for i, x := range v.Extents {
			first := x.Off / leaf.BlockSize
			blocks[i] = target.Range{Off: first, Len: blockdiff.Blocks(x.Off+x.Len) - first}
		}
		p.written[v.ID] = ranges.Union(p.written[v.ID], blocks)
	}
}

// apply implements converter.apply. It returns an error if no volume could take its part.
func (p *piece) apply(ctx context.Context, opt *Options, volumes []intercept.EpochVolume, previous ident.Point, states map[ident.VolumeID]leaf.State) error {
	applied, failure := false, errPieceUnused
	for _, part := range p.parts {
		i := slices.IndexFunc(volumes, func(v intercept.EpochVolume) bool { return v.ID == part.volume })
		if i < 0 || volumes[i].Scheme != part.before || volumes[i].Partial || volumes[i].Compare || volumes[i].HostOnly != nil {
			continue
		}

		v := &volumes[i]
		r := newPieceReader(opt.Group, v.ID)
		r.local, r.remote = v.Old.(intercept.LeafView), PointView{content: opt.Content, point: previous, volume: v.ID, size: v.OldSize}
		change, err := p.stateChange(ctx, part, r)
		if err != nil {
			failure = fmt.Errorf("volume %s: %w", v.Name, err)
			continue
		}

		v.Scheme, states[v.ID], applied = part.after, states[v.ID].Plus(change), true
	}

	if applied {
		return nil
	}
	return failure
}

// errPieceOutgrown means that a piece was given up because hosts have written too much into it.
var errPieceOutgrown = errors.New("hosts are writing more data than one step can convert")

// stateChange returns the amount by which part changes the state hash at the point that r reads.
func (p *piece) stateChange(ctx context.Context, part *piecePart, r *pieceReader) (sum leaf.State, err error) {
	blocks := part.before.Differs(part.after)
	written := p.written[part.volume].Within(blocks.From, blocks.To-blocks.From)
	changes := slices.DeleteFunc(part.changes, func(c blockChange) bool { return written.Touches(target.Range{Off: c.block, Len: 1}) })

	limit := len(changes) + int(blockdiff.Blocks(p.bytes))
	for _, run := range written {
		rest := leaf.Span{From: run.Off, To: run.End()}
		for rest.From = r.dataFrom(rest); !rest.Empty(); rest.From = r.dataFrom(rest) {
			if len(changes) > limit {
				return sum, errPieceOutgrown
			}
			if changes, rest.From, err = r.readRun(ctx, changes, rest); err != nil {
				return sum, err
			}
		}
	}

	for _, c := range changes {
		sum = sum.Plus(c.by)
	}
	return sum, nil
}

// pieceReader hashes the blocks of a volume at one point with both functions.
type pieceReader struct {
	volume  ident.VolumeID
	key     leaf.Key
	hasCopy bool
	local   intercept.LeafView
	remote  PointView // without its context and scheme
	buf     []byte
}

func newPieceReader(group *intercept.Group, v ident.VolumeID) *pieceReader {
	return &pieceReader{volume: v, key: group.LeafKey(), hasCopy: group.LocalCopy() == intercept.FullCopy}
}

// dataFrom returns the first of the blocks that may have data, or their end.
func (r *pieceReader) dataFrom(blocks leaf.Span) int64 {
	return r.local.DataFrom(blocks.From*leaf.BlockSize, blocks.To*leaf.BlockSize) / leaf.BlockSize
}

// readRun appends the changes of a run at the start of blocks, and returns the end of that run.
func (r *pieceReader) readRun(ctx context.Context, changes []blockChange, blocks leaf.Span) (_ []blockChange, end int64, _ error) {
	first, count := blocks.From, min(blocks.To-blocks.From, remoteRunBlocks)
	if r.hasCopy {
		count = min(count, localRunBlocks)
	}

	unkeyed, keyed, err := r.leaves(ctx, first, count)
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return nil, 0, err
	}

	for i, was := range unkeyed {
		if block := first + int64(i); was != 0 {
			changes = append(changes, blockChange{block, leaf.State{}.Replace(r.volume, uint64(block), was, keyed[i])})
		}
	}
	return changes, first + count, nil
}

// leaves hashes the gateway's content. Where there is none, the provider hashes its own.
func (r *pieceReader) leaves(ctx context.Context, first, count int64) (unkeyed, keyed []leaf.Leaf, err error) {
	if r.hasCopy {
		r.buf = slices.Grow(r.buf[:0], int(count*leaf.BlockSize))[:count*leaf.BlockSize]
		if err = r.local.ReadAt(r.buf, first*leaf.BlockSize); err == nil {
			return leaf.Scheme{}.Append(nil, first, r.buf), r.key.Scheme().Append(nil, first, r.buf), nil
		} else if !intercept.IsUnavailable(err) {
			return nil, nil, err
		}
	}

	ctx, cancel := context.WithTimeout(ctx, pieceCallTimeout)
	defer cancel()

	if unkeyed, err = r.remote.Leaves()(ctx, first, count); err == nil {
		keyed, err = r.remote.In(r.key.Scheme()).Leaves()(ctx, first, count)
	}
	return unkeyed, keyed, err
}
