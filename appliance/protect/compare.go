package protect

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/zeebo/xxh3"
	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

// ChunkBytes is the size of the chunks that are compared. The last chunk of a disk may be shorter.
const ChunkBytes = api.RoundChunkBytes

// LeavesPerChunk is the number of block hashes in a chunk.
const LeavesPerChunk = ChunkBytes / leaf.BlockSize

const (
	pieceBytes = 1 << 20 // the most that is read at once
	workers    = 8       // pieces in flight for each disk

	// localHashBytes is covered by one request for hashes where that costs no round trip. The
	// gateway then hashes its copy while the previous pieces are being read.
	localHashBytes = workers / 2 * pieceBytes
)

// ChunkHash returns the hash of the chunk at off. It is 0 only for a chunk of zeroes.
func ChunkHash(scheme leaf.Scheme, off int64, chunk []byte) uint64 {
	var leaves [LeavesPerChunk]leaf.Leaf
	return HashOfLeaves(scheme.Append(leaves[:0], off/leaf.BlockSize, chunk))
}

// Hashes has the ChunkHash of consecutive chunks of a copy.
type Hashes struct {
	Scheme leaf.Scheme
	Off    int64 // of the first chunk
	List   []uint64
}

// matches reports whether the copy has chunk at off.
func (h Hashes) matches(off int64, chunk []byte) bool {
	return h.List[(off-h.Off)/ChunkBytes] == ChunkHash(h.Scheme, off, chunk)
}

// HashOfLeaves returns the ChunkHash of the chunk whose blocks have these leaves.
func HashOfLeaves(leaves []leaf.Leaf) uint64 {
	var b [8 * LeavesPerChunk]byte
	for i, l := range leaves {
		binary.LittleEndian.PutUint64(b[8*i:], uint64(l))
	}
	if b == [len(b)]byte{} {
		return 0
	}
	return max(xxh3.Hash(b[:]), 1)
}

// Holes is an optional interface of the io.ReaderAt that Compare reads.
type Holes interface {
	// Data returns the parts of [off, off+n) that may not be zero, in address order. Compare reads
	// no other chunks.
	Data(ctx context.Context, off, n int64) ([]target.Range, error)
}

// Send copies ranges of src, which must not overlap. It reads src concurrently.
func (d *Disk) Send(ctx context.Context, src io.ReaderAt, ranges []target.Range) error {
	for _, r := range ranges {
		d.round.Expect(r.Len)
	}

	g, running := errgroup.WithContext(ctx)
	g.SetLimit(workers)

	for _, r := range ranges {
		for off := r.Off; off < r.End() && running.Err() == nil; off += pieceBytes {
			g.Go(func() error {
				return d.readPiece(src, off, min(pieceBytes, r.End()-off), func(p []byte) error {
					_, err := d.SendDiffering(running, p, off, nil)
					return err
				})
			})
		}
	}

	return cmp.Or(g.Wait(), ctx.Err())
}

// Compare reads all of src concurrently, and sends the chunks that differ from the copy. reason
// says why the source cannot send only the changes since d.Since; the gateway's reason is used if
// there is no Since.
func (d *Disk) Compare(ctx context.Context, src io.ReaderAt, reason string) error {
	d.round.Expect(d.Size)
	if err := d.CompareRange(ctx, src, target.Range{Len: d.Size}, reason); err != nil {
		return err
	}
	d.MarkCompared()
	return nil
}

// CompareRange is Compare for a range of whole chunks. The caller calls Round.Expect, and
// MarkCompared after the last range.
func (d *Disk) CompareRange(ctx context.Context, src io.ReaderAt, r target.Range, reason string) error {
	d.round.Comparing(cmp.Or(d.Reason, reason))
	return d.scan(ctx, src, r, d.name, func(ctx context.Context, p []byte, off int64, have *Hashes) error {
		_, err := d.SendDiffering(ctx, p, off, have)
		return err
	})
}

// visitor receives the source's content at off, with the hashes of the copy's chunks there. It must
// not keep or modify p.
type visitor func(ctx context.Context, p []byte, off int64, have *Hashes) error

// scan calls visit concurrently for the pieces of r, except for holes of src in which the copy is
// zero too.
func (d *Disk) scan(ctx context.Context, src io.ReaderAt, r target.Range, at api.RoundDiskName, visit visitor) error {
	g, running := errgroup.WithContext(ctx)
	g.SetLimit(workers + 1)
	g.Go(func() error {
		for off := r.Off; off < r.End() && running.Err() == nil; off += api.RoundHashesMax {
			if err := d.scanWindow(running, g, src, off, min(api.RoundHashesMax, r.End()-off), at, visit); err != nil {
				return err
			}
		}
		return nil
	})
	return cmp.Or(g.Wait(), ctx.Err())
}

// hole is the content of a piece without data.
var hole [pieceBytes]byte

// scanWindow starts the scan of [start, start+n) in g.
func (d *Disk) scanWindow(ctx context.Context, g *errgroup.Group, src io.ReaderAt, start, n int64, at api.RoundDiskName, visit visitor) (err error) {
	data := []target.Range{{Off: start, Len: n}}
	if h, ok := src.(Holes); ok {
		if data, err = h.Data(ctx, start, n); err != nil {
			return fmt.Errorf("listing the data of disk %s at %d: %w", d.Name, start, err)
		}
	}

	batch := n
	if _, local := d.target.(LocalTarget); local {
		batch = localHashBytes
	}

	var rest Hashes // from off on
	for off := start; off < start+n && ctx.Err() == nil; off += pieceBytes {
		if len(rest.List) == 0 {
			if rest, err = d.hashes(ctx, at, off, min(batch, start+n-off)); err != nil {
				return err
			}
		}

		size := min(pieceBytes, start+n-off)
		hashes := &Hashes{Scheme: rest.Scheme, Off: off, List: rest.List[:chunks(size)]}
		rest.List = rest.List[len(hashes.List):]

		for len(data) > 0 && data[0].End() <= off {
			data = data[1:]
		}

		if len(data) > 0 && data[0].Off < off+size {
			g.Go(func() error {
				return d.readPiece(src, off, size, func(p []byte) error { return visit(ctx, p, off, hashes) })
			})
			continue
		}

		if slices.Max(hashes.List) != 0 {
			g.Go(func() error { return visit(ctx, hole[:size], off, hashes) })
		}

		d.round.Advance(size)
	}

	return nil
}

// chunks returns the number of chunks in n bytes, counting a short one.
func chunks(n int64) int64 { return (n + ChunkBytes - 1) / ChunkBytes }

var pieces = sync.Pool{New: func() any { return new([pieceBytes]byte) }}

// readPiece reads n bytes at off and passes them to use.
func (d *Disk) readPiece(src io.ReaderAt, off, n int64, use func([]byte) error) error {
	buf := pieces.Get().(*[pieceBytes]byte)
	defer pieces.Put(buf)
	if got, err := src.ReadAt(buf[:n], off); int64(got) < n {
		return fmt.Errorf("reading %d bytes of disk %s at %d: %w", n, d.Name, off, cmp.Or(err, io.ErrUnexpectedEOF))
	}
	d.round.Advance(n)
	return use(buf[:n])
}

// SendDiffering sends the chunks of p, which was read at off, whose hashes differ from have. With a
// nil have it sends all. Chunks of zeroes are sent without their data. It returns the number of
// bytes that differed.
func (d *Disk) SendDiffering(ctx context.Context, p []byte, off int64, have *Hashes) (differed int64, err error) {
	type action int
	const (
		skip action = iota
		write
		zero
	)

	pending, from := skip, 0
	flush := func(to int) error {
		if pending == skip {
			return nil
		}
		differed += int64(to - from)
		if pending == zero {
			return d.Zero(ctx, off+int64(from), int64(to-from))
		}
		return d.Write(ctx, p[from:to], off+int64(from))
	}

	for at := 0; at < len(p); at += ChunkBytes {
		chunk, next := p[at:min(at+ChunkBytes, len(p))], write
		if have != nil && have.matches(off+int64(at), chunk) {
			next = skip
		} else if leaf.IsZero(chunk) {
			next = zero
		}

		if next != pending {
			if err := flush(at); err != nil {
				return differed, err
			}
			pending, from = next, at
		}
	}

	err = flush(len(p))
	return differed, err
}
