package ingest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/packs"
	"github.com/weirstor/weir/raftstore/replica/internal/cloud"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/journal"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/target"
)

// ingester stores points by decoding their wire packs or, failing that, by copying them from a
// peer. It is called with the group's work lock held. The state of a single point is in its
// pointBuilder.
type ingester struct {
	s        *store.Store
	opt      *Options
	bucket   *cloud.Objects // nil if there is no bucket
	pool     *workerPool
	locators *locators
	journal  *journal.Journal
}

// A point is small if neither its wire packs nor its changes exceed these sizes.
const (
	smallWireBytes   = 2 << 20
	SmallChangeBytes = 4 << 20
)

// A point is stored fast if its wire packs or scattered blocks reach fastWireBytes, or lagWireBytes
// while its group lags. Full compression is half of a node's work, so these points get light
// compression, and the compactor recompresses them if space becomes short.
const (
	lagWireBytes  = 4 << 20
	fastWireBytes = 16 << 20
)

// errLarge aborts a point in the small lane. Nothing of the point is kept, and the large lane
// starts over.
var errLarge = errors.New("the point is large")

var packBuffers = sync.Pool{New: func() any { return new([pack.MaxBytes]byte) }}

// ErrUndecodable means that a point cannot be decoded, because its base point or its wire packs are
// no longer available.
var ErrUndecodable = errors.New("can no longer be decoded on this node")

// ingest stores the point of e, or else a later one, on top of the group's newest point. It returns
// nil, nil if the point is already stored. It gives up the turn t once the point is written and
// only waits for the sync.
func (in *ingester) ingest(ctx context.Context, g *group.Group, t *turn, e group.Entry, newest *store.Point) (*store.Point, error) {
	if newest != nil && e.Number <= newest.Number {
		return nil, nil
	}

	e, err := e.WithCommit()
	if err != nil {
		return nil, err
	}

	p, err := in.decode(ctx, g, t, e, newest)
	if in.s.NoteDamage(err); err == nil || ctx.Err() != nil || !Repairable(err) {
		return p, err
	}
	if t.lane == group.Small {
		return nil, errLarge // the size of a copy is not known in advance
	}

	if in.opt.Peer != nil {
		p, copyErr := in.catchUp(ctx, g, t, newest, err)
		if copyErr == nil {
			return p, nil
		}
		err = errors.Join(err, copyErr)
	}

	return in.resync(ctx, g, t, newest, err)
}

// Repairable reports whether copying the point from a peer, or a resync commit, would get past err.
func Repairable(err error) bool {
	if errors.Is(err, keys.ErrKey) || store.IsIndexDamage(err) {
		return false
	}
	return errors.Is(err, ErrUndecodable) || errors.Is(err, store.ErrMismatch) || errors.Is(err, target.ErrIO) ||
		errors.Is(err, codec.ErrBaseMismatch) || errors.Is(err, codec.ErrCorrupt)
}

// baseOf returns the point that the commit builds on, or nil if it builds on an empty group.
func (in *ingester) baseOf(c *chain.Commit, newest *store.Point) (*store.Point, error) {
	if c.IsResync() {
		return usableBase(newest, c), nil
	}
	if c.Previous.IsZero() {
		return nil, nil
	}
	if newest != nil && newest.Point.Point == c.Previous {
		return newest, nil
	}

	p, err := in.s.Index.Points.Lookup(c.Previous)
	if errors.Is(err, index.ErrNoPoint) {
		return nil, fmt.Errorf("point %v %w: it builds on %v, which is not here", c.Point(), ErrUndecodable, c.Previous)
	}
	if err != nil {
		return nil, err
	}
	return store.NewPoint(p)
}

// decode ingests a point from its wire packs.
func (in *ingester) decode(ctx context.Context, g *group.Group, t *turn, e group.Entry, newest *store.Point) (*store.Point, error) {
	base, err := in.baseOf(e.Commit, newest)
	if err != nil {
		return nil, err
	}

	p, wire := e.Commit.Point(), int64(0)
	for _, ref := range e.Commit.Packs {
		wire += int64(ref.Size)
	}

	estimate := workOf(e.Commit)
	if estimate.changed > SmallChangeBytes && t.lane == group.Small {
		return nil, errLarge
	}

	var buf []byte
	if wire > smallWireBytes {
		if t.lane == group.Small {
			return nil, errLarge
		}
		pooled := packBuffers.Get().(*[pack.MaxBytes]byte)
		defer packBuffers.Put(pooled)
		buf = pooled[:]
	}

	pb, err := in.newPointBuilder(t.lane, e, p, base, newest)
	if err != nil {
		return nil, err
	}

	pb.announced = estimate.blocks
	work := max(wire, estimate.scattered)
	pb.fast = work >= cmp.Or(in.opt.FastWireBytes, fastWireBytes) || work >= lagWireBytes && g.Lagging()
	pb.outOfSpace = g.OutOfSpace()

	kept := in.journal.Collect(e)
	if err := in.decodePacks(ctx, pb, buf, kept); err != nil {
		kept.Discard()
		return nil, errors.Join(err, pb.abort())
	}

	stored, err := pb.commit(t)
	if err != nil {
		kept.Discard()
		return nil, err
	}

	in.journal.Append(g, e, base, kept)
	return stored, nil
}

// decodePacks writes the changes of a commit's packs to the pointBuilder, and verifies the result.
// It reads the packs into buf, and adds them to kept.
func (in *ingester) decodePacks(ctx context.Context, pb *pointBuilder, buf []byte, kept *journal.Packs) error {
	c := pb.e.Commit
	left := c.Packs
	read := func(int) ([]byte, error) { // the decoder gets the wire packs; the bulk packs between them are stored here
		for len(left) > 0 {
			id := left[0].ID
			left = left[1:]
			b, err := in.wirePack(ctx, buf, c.Group, id)
			if err != nil {
				return nil, err
			}

			kept.Add(b)
			if !pack.IsBulk(b) {
				return b, nil
			}
			if err := pb.addBulk(id, b); err != nil {
				return nil, err
			}
		}

		return nil, io.EOF
	}

	if err := in.opt.Decode(ctx, read, codec.Target{
		Old:      pb.old,
		Size:     pb.size,
		Volumes:  c.VolumeIDs(),
		Emit:     pb.emit,
		Parallel: pb.pool,
	}); err != nil {
		return err
	}

	if err := pb.write(); err != nil {
		return err
	}
	return pb.verify()
}

// wirePack reads a wire pack from the local store, or fetches it and stores it there. The result
// may use buf.
func (in *ingester) wirePack(ctx context.Context, buf []byte, g ident.GroupID, id pack.ID) ([]byte, error) {
	b, err := in.opt.Packs.Read(buf, id)
	if err == nil {
		return b, nil
	}
	if !errors.Is(err, packs.ErrNotFound) && !errors.Is(err, packs.ErrDamaged) {
		return nil, err
	}
	if in.opt.Fetch == nil {
		return nil, fmt.Errorf("wire pack %w: %w", ErrUndecodable, err)
	}

	b, fetchErr := in.opt.Fetch(ctx, g, id)
	if errors.Is(fetchErr, packs.ErrNotFound) {
		return nil, fmt.Errorf("wire pack %w: %w", ErrUndecodable, fetchErr)
	}
	if fetchErr != nil {
		return nil, fmt.Errorf("fetch wire pack %s: %w", id, fetchErr)
	}
	return b, in.opt.Packs.Put(g, id, b)
}
