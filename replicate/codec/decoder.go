package codec

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/target/errkind"
)

// Target provides the old content that an epoch is decoded against, and receives the result.
type Target struct {
	// Old returns the content of a volume at the previous point. It returns nil for a volume that
	// the point lacks, which then reads as zeroes.
	Old func(ident.VolumeID) View
	// Size returns the size in bytes of a volume at the epoch's end. Chunks beyond it are rejected
	// before any work is done. If Size is nil, chunks up to MaxOffset are accepted.
	Size func(ident.VolumeID) int64
	// Scheme returns the leaf scheme that the epoch's commit has for a volume. It applies to the old
	// leaves too, even if the previous point has another one. If Scheme is nil, all leaves are XXH3.
	Scheme func(ident.VolumeID) leaf.Scheme

	// Volumes lists the volumes of the epoch's commit, in any order. Short packs refer to them by
	// number.
	Volumes []ident.VolumeID
	// Emit receives the chunks in frame order, each after the digests of its old and new content
	// have been verified. An error stops the decoding.
	Emit func(Chunk) error
	// Leaf, if not nil, is called before Emit for each leaf block that the chunks touch, in order,
	// with the block's index and its old and new leaf. The caller can thus update the state hash
	// without reading the content again.
	Leaf func(v ident.VolumeID, index uint64, before, after leaf.Leaf) error
	// Parallel, if not nil, decompresses the frames of a pack concurrently, each into its own
	// buffer. All other callbacks still run in order on the goroutine of Decode.
	Parallel Parallel
}

// StoredView is an optional extension of the Views that Target.Old returns. It lets Decode read old
// content only where a chunk copies from it, and prefetch that content. All methods, including
// ReadAt, are called only on the goroutine of Decode.
type StoredView interface {
	View
	// Leaves sets out[i] to the leaf of block first+i, in the scheme of Target.Scheme.
	Leaves(first uint64, out []leaf.Leaf) error
	// Waited reports whether the last ReadAt had to wait for a disk.
	Waited() bool
	// Prefetch hints that the range will soon be read.
	Prefetch(off, n int64)
}

// Packs returns a reader of the given packs, for Decode.
func Packs(packs ...[]byte) func(i int) ([]byte, error) {
	return func(i int) ([]byte, error) {
		if i >= len(packs) {
			return nil, io.EOF
		}
		return packs[i], nil
	}
}

// Decode decodes the wire packs of one epoch into chunks. read must return pack number i, in the
// order in which the Encoder produced the packs, and io.EOF after the last one. The bytes of a pack
// must not change until the next read.
//
// Nothing is emitted from a segment (at most 1 MiB of content and 64 MiB of zeroes) whose base or
// result digest is wrong. A *BaseMismatchError means that the old content differs from the content
// that the epoch was encoded against. ErrCorrupt means that the packs are invalid.
//
// For any input, memory is bounded by two packs and MaxColumnBytes, and work is bounded by the
// volume sizes if Target.Size is set. Besides the columns of one frame, Decode holds two copies of
// one segment's leaf blocks, MaxRepeat bytes of the results stream, and the S2 block of a split
// column while reassembling it.
func Decode(ctx context.Context, read func(i int) ([]byte, error), to Target) error {
	d := decoders.get()
	defer func() {
		d.start(Target{})
		decoders.put(d)
	}()

	d.start(to)

	for i := 0; ; i++ {
		b, err := read(i)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("pack %d of the epoch: %w", i, err)
		}
		if err := d.pack(ctx, b); err != nil {
			return fmt.Errorf("pack %d of the epoch: %w", i, err)
		}
	}
}

// decoder is the state of decoding one epoch.
type decoder struct {
	to      Target
	volumes []ident.VolumeID // the commit's volumes, in the order that short packs number them
	table   []ident.VolumeID
	views   []View // by volume number, filled when first needed
	viewed  []bool
	frame   frameReader
	scratch []byte

	pass, volume int   // position of the last chunk in the epoch
	end          int64 // end offset of the last chunk
	gapFrom      int64 // start of the next gap: end, or 0 in a new frame

	chunks     []decoded
	old, new   []byte // leaf blocks of the segment's data chunks, one after the other
	touched    int64
	zeroed     int64
	leaves     []leafPair
	base       []byte
	after      []byte
	sources    []sourceRange
	results    results
	near       sourceCache
	known      []leaf.Leaf     // when verifying an encoder's frame: old leaves of the upcoming blocks; otherwise nil
	proven     map[proof]int64 // when verifying: slices that the encoder has already checked, with their positions in the results stream
	listed     []leaf.Leaf     // buffer for the result of replaced
	prefetcher prefetcher
	inner      innerDecoder
}

// decoded is a chunk of the current segment. Its leaf blocks start at offset at in decoder.old and
// decoder.new, unless whole holds them.
type decoded struct {
	chunk Chunk
	at    int
	whole []byte
}

type leafPair struct {
	index         uint64
	before, after leaf.Leaf
}

// sourceRange is where a displaced copy of the segment came from.
type sourceRange struct {
	volume   int
	off, len int64
}

// decoders pools decoders, so that later epochs reuse their buffers of a few MiB.
var decoders = newKept(func() *decoder { return &decoder{} })

// start resets the decoder for another epoch and keeps its buffers.
func (d *decoder) start(to Target) {
	d.to, d.table, d.views, d.viewed = to, d.table[:0], d.views[:0], d.viewed[:0]
	d.volumes = inOrder(to.Volumes)
	d.pass, d.volume, d.end, d.gapFrom = 0, -1, 0, 0
	d.frame = frameReader{buffers: d.frame.buffers}
	d.results.reset()
	d.near.reset()
	d.known, d.prefetcher = nil, prefetcher{}
}

// pack decodes all frames of one pack.
func (d *decoder) pack(ctx context.Context, b []byte) error {
	kind, err := pack.KindOf(b)
	if err != nil {
		return err
	}
	if kind != pack.Wire {
		return corrupt("a %v pack", kind)
	}
	if d.to.Parallel != nil && d.to.Parallel.Size() > 1 && !pack.IsShort(b) {
		return d.decodeParallel(ctx, b)
	}

	return pack.Frames(b, func(f pack.Frame) error {
		if err := readable(f); err != nil {
			return err
		}

		if pack.IsShort(b) {
			if f.Type < shortFrameType {
				return corrupt("a short pack with a frame of type %d", f.Type)
			}
			return d.shortFrame(ctx, f.Payload)
		}

		if err := d.frameOf(ctx, f.Type, f.Payload); err != nil {
			return fmt.Errorf("frame at %d: %w", f.At, err)
		}
		return nil
	})
}

// readable returns an error if this build does not support the type of f.
func readable(f pack.Frame) error {
	if f.Type < oldestFrameType || f.Type > FrameType {
		return errkind.Version.Errorf("encoded epoch is of an unsupported version: frame type %d at %d, this build reads %d to %d",
			f.Type, f.At, oldestFrameType, FrameType)
	}
	return nil
}

// frameOf decodes one frame.
func (d *decoder) frameOf(ctx context.Context, frameType uint8, payload []byte) (err error) {
	if d.table, d.scratch, err = d.frame.open(payload, frameType, d.table, d.scratch); err != nil {
		return err
	}
	return d.content(ctx)
}

// plainFrame decodes a frame that is not compressed yet.
func (d *decoder) plainFrame(ctx context.Context, f *frameContent) error {
	d.table = append(d.table, f.fresh...)
	d.frame = frameReader{cols: f.cols, segments: uint64(f.segments), baseDigest: digestBytes, buffers: d.frame.buffers}
	return d.content(ctx)
}

// shortFrame decodes the frame of a short pack.
func (d *decoder) shortFrame(ctx context.Context, payload []byte) (err error) {
	if d.table, err = d.frame.openShort(payload, d.volumes, d.table); err != nil {
		return err
	}
	return d.content(ctx)
}

// content decodes the segments and notices of the open frame.
func (d *decoder) content(ctx context.Context) error {
	d.gapFrom, d.prefetcher = 0, prefetcher{frame: d.frame, head: -1}
	defer func() { d.inner.corrector = corrector{} }()

	last := -1
	for range d.frame.segments {
		err := ctx.Err()
		if err != nil {
			return err
		}
		if last, err = d.segment(last); err != nil {
			return err
		}
	}

	if err := d.notices(); err != nil {
		return err
	}

	for i, c := range d.frame.cols {
		if len(c) > 0 {
			return corrupt("%d bytes of column %d are left", len(c), i)
		}
	}

	return nil
}

// notices emits the frame's notices of unchanged content.
func (d *decoder) notices() error {
	for len(d.frame.cols[colNotices]) > 0 {
		var v [4]uint64
		for i := range v {
			var err error
			if v[i], err = d.frame.uvarint(colNotices); err != nil {
				return err
			}
		}

		if v[0] >= uint64(len(d.table)) || v[1] > MaxOffset || v[2] > MaxOffset || v[3] > MaxOffset/blockSize {
			return corrupt("notice of volume %d, %d bytes at %d", v[0], v[2], v[1])
		}

		c := Chunk{
			Volume:    d.table[v[0]],
			Off:       int64(v[1]),
			Len:       int64(v[2]),
			Class:     classify.ZeroBlock,
			Unchanged: true,
			Blocks:    int64(v[3]),
		}

		if err := d.to.Emit(c); err != nil {
			return err
		}
	}

	return nil
}
