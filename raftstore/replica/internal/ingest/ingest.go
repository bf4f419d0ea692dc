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

// ingest stores the point of entry, or else a later one, on top of the group's newest point. It
// returns nil, nil if the point is already stored. It gives up its turn once the point is written
// and only waits for the sync.
func (in *ingester) ingest(
	ctx context.Context, replica *group.Group, turn *turn, entry group.Entry, newest *store.Point,
) (*store.Point, error) {
	if newest != nil && entry.Number <= newest.Number {
		return nil, nil
	}

	entry, err := entry.WithCommit()
	if err != nil {
		return nil, err
	}

	point, err := in.decode(ctx, replica, turn, entry, newest)
	in.s.NoteDamage(err)
	if err == nil || ctx.Err() != nil || !Repairable(err) {
		return point, err
	}
	if turn.lane == group.Small {
		return nil, errLarge // the size of a copy is not known in advance
	}

	// A peer is asked first, because a resync commit needs the gateway and its link.
	if in.opt.Peer != nil {
		point, copyErr := in.catchUp(ctx, replica, turn, newest, err)
		if copyErr == nil {
			return point, nil
		}
		err = errors.Join(err, copyErr)
	}

	return in.resync(ctx, replica, turn, newest, err)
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
func (in *ingester) baseOf(commit *chain.Commit, newest *store.Point) (*store.Point, error) {
	if commit.IsResync() {
		return usableBase(newest, commit), nil
	}
	if commit.Previous.IsZero() {
		return nil, nil
	}
	if newest != nil && newest.Point.Point == commit.Previous {
		return newest, nil
	}

	p, err := in.s.Index.Points.Lookup(commit.Previous)
	if errors.Is(err, index.ErrNoPoint) {
		return nil, fmt.Errorf("point %v %w: it builds on %v, which is not here",
			commit.Point(), ErrUndecodable, commit.Previous)
	}
	if err != nil {
		return nil, err
	}
	return store.NewPoint(p)
}

// decode ingests a point from its wire packs.
func (in *ingester) decode(
	ctx context.Context, replica *group.Group, turn *turn, entry group.Entry, newest *store.Point,
) (*store.Point, error) {
	base, err := in.baseOf(entry.Commit, newest)
	if err != nil {
		return nil, err
	}

	var wire int64
	for _, ref := range entry.Commit.Packs {
		wire += int64(ref.Size)
	}

	// A large point leaves the small lane before any work is done, so that it delays no small one.
	estimate := workOf(entry.Commit)
	converting := converts(entry.Commit, base)
	if (converting || estimate.changed > SmallChangeBytes) && turn.lane == group.Small {
		return nil, errLarge
	}

	var buf []byte
	if wire > smallWireBytes {
		if turn.lane == group.Small {
			return nil, errLarge
		}
		pooled := packBuffers.Get().(*[pack.MaxBytes]byte)
		defer packBuffers.Put(pooled)
		buf = pooled[:]
	}

	builder, err := in.newPointBuilder(turn.lane, entry, entry.Commit.Point(), base, newest)
	if err != nil {
		return nil, err
	}

	builder.announced = estimate.blocks
	work := max(wire, estimate.scattered)
	large := work >= cmp.Or(in.opt.FastWireBytes, fastWireBytes)
	lagging := !large && work >= lagWireBytes && replica.Lagging()
	builder.fast = large || lagging || converting
	builder.outOfSpace = replica.OutOfSpace()

	// The journal cannot replay a conversion, and begins a new segment after it. It gets the packs of
	// any other point after that is verified and stored.
	var kept *journal.Packs
	if !converting {
		kept = in.journal.Collect(entry)
	} else if err := builder.convert(ctx); err != nil {
		return nil, errors.Join(err, builder.abort())
	}

	if err := in.decodePacks(ctx, builder, buf, kept); err != nil {
		kept.Discard()
		return nil, errors.Join(err, builder.abort())
	}

	stored, err := builder.commit(turn)
	if err != nil {
		kept.Discard()
		return nil, err
	}

	in.journal.Append(replica, entry, base, kept)
	return stored, nil
}

// decodePacks writes the changes of a commit's packs to the pointBuilder, and verifies the result.
// It reads the packs into buf, and adds them to kept.
func (in *ingester) decodePacks(ctx context.Context, builder *pointBuilder, buf []byte, kept *journal.Packs) error {
	commit := builder.e.Commit
	left := commit.Packs

	// The decoder gets only the wire packs. The bulk packs between them are stored here, in the
	// commit's order.
	read := func(int) ([]byte, error) {
		for len(left) > 0 {
			packID := left[0].ID
			left = left[1:]
			data, err := in.wirePack(ctx, buf, commit.Group, packID)
			if err != nil {
				return nil, err
			}

			kept.Add(data)
			if !pack.IsBulk(data) {
				return data, nil
			}
			if err := builder.addBulk(packID, data); err != nil {
				return nil, err
			}
		}

		return nil, io.EOF
	}

	destination := codec.Target{
		Old:      builder.old,
		Size:     builder.size,
		Scheme:   builder.scheme,
		Volumes:  commit.VolumeIDs(),
		Emit:     builder.emit,
		Leaf:     builder.noteLeaf,
		Parallel: builder.pool,
	}
	if err := in.opt.Decode(ctx, read, destination); err != nil {
		return err
	}

	if err := builder.write(); err != nil {
		return err
	}
	return builder.verify()
}

// wirePack reads a wire pack from the local store, or fetches it and stores it there. The result
// may use buf.
func (in *ingester) wirePack(ctx context.Context, buf []byte, groupID ident.GroupID, packID pack.ID) ([]byte, error) {
	data, err := in.opt.Packs.Read(buf, packID)
	if err == nil {
		return data, nil
	}
	if !errors.Is(err, packs.ErrNotFound) && !errors.Is(err, packs.ErrDamaged) {
		return nil, err
	}
	if in.opt.Fetch == nil {
		return nil, fmt.Errorf("wire pack %w: %w", ErrUndecodable, err)
	}

	// Only a pack that is not found makes the point undecodable. Other errors may be temporary.
	data, fetchErr := in.opt.Fetch(ctx, groupID, packID)
	if errors.Is(fetchErr, packs.ErrNotFound) {
		return nil, fmt.Errorf("wire pack %w: %w", ErrUndecodable, fetchErr)
	}
	if fetchErr != nil {
		return nil, fmt.Errorf("fetch wire pack %s: %w", packID, fetchErr)
	}
	return data, in.opt.Packs.Put(groupID, packID, data)
}
