package codec

import "fmt"

// An epoch is split into pieces, which are encoded in parallel. A piece copies only from itself and
// from the previous point, and its boundaries depend only on the epoch. The packs are therefore the
// same regardless of which worker encodes them, and packs rebuilt after a broken session need not
// be uploaded again.
const (
	pieceSize = frameResults // bytes of leaf blocks: one frame if little changed, two packs if incompressible

	// A piece holds metaTimes as much metadata as data, because half of all changed metadata blocks
	// equal another block of the same epoch.
	metaTimes = 4
)

// position identifies a leaf block in the encoding order of an epoch: by pass, then volume, then
// offset.
type position struct {
	pass   int
	change int // index of the volume's change
	off    int64
}

// piece is the part of an epoch between two positions.
type piece struct {
	from, to position
	bytes    int64 // size of its leaf blocks, excluding zero extents
	zeroes   int64
	large    int64 // the part of bytes that the write path tagged as bulk data

	// If an earlier attempt has sent the start of the piece, that part lies between sentFrom and from.
	sentFrom    position
	sentResults resultsDigest // 0: that part is not a source of copies
}

// bulk reports whether most of p came in large writes.
func (p *piece) bulk() bool { return p.large > p.bytes/2 }

// piecesBytes returns the size of the pieces, excluding zero extents.
func piecesBytes(pieces []piece) (bytes int64) {
	for _, p := range pieces {
		bytes += p.bytes
	}
	return bytes
}

// piecesWeight returns the sum of the weights of the pieces.
func piecesWeight(pieces []piece) (weight int64) {
	for i := range pieces {
		weight += pieces[i].weight()
	}
	return weight
}

// weight returns the size of p for Encoder.Progress. A piece with only zeroes counts as one byte.
func (p *piece) weight() int64 { return max(p.bytes, 1) }

// stretch is the part of a piece that belongs to one pass and one volume.
type stretch struct {
	position
	end int64
}

// stretches returns the stretches of p in order.
func (p *piece) stretches(changes []VolumeChange) (list []stretch) {
	for at := p.from; at.pass < p.to.pass || at.pass == p.to.pass && at.change <= p.to.change; {
		if at.change == len(changes) {
			at = position{pass: at.pass + 1}
			continue
		}

		c := &changes[at.change]
		s := stretch{at, blockCeil(c.Size)}
		if at.pass == p.to.pass && at.change == p.to.change {
			s.end = p.to.off
		}
		if s.off < s.end && len(c.Extents) > 0 && (at.pass == passData || c.Map != nil || c.layout != nil) {
			list = append(list, s)
		}

		at = position{at.pass, at.change + 1, 0}
	}

	return list
}

// cutter splits an epoch into pieces.
type cutter struct {
	size   int64 // target size of a piece in bytes
	free   int64 // space left in the last piece
	pieces []piece
}

// cut splits an epoch into pieces of about size bytes. It returns at least one piece, and no empty
// piece if there are several.
func cut(changes []VolumeChange, size int64) ([]piece, error) {
	k := cutter{size: size, free: size, pieces: make([]piece, 1)}
	for pass := range numPass {
		for i := range changes {
			if err := k.volume(&changes[i], position{pass: pass, change: i}); err != nil {
				return nil, fmt.Errorf("encoding volume %s: %w", changes[i].Volume, err)
			}
		}
	}

	k.pieces[len(k.pieces)-1].to = position{pass: passData, change: len(changes)}
	for i := 1; i < len(k.pieces) && len(k.pieces) <= wavePieces; i++ { // skipped for longer epochs, which these reads would delay
		if at := &k.pieces[i].from; at.pass == passData {
			at.off = fileStart(&changes[at.change], at.off, size/8)
			k.pieces[i-1].to = *at
		}
	}

	return k.pieces, nil
}

// fileStart guesses the start of the file that was written at off, by searching backwards for a
// block that ends in zeroes. It returns off if there is none within reach bytes. Pieces are split
// there because a deflate stream that spans two pieces would be sent as ordinary bytes.
func fileStart(c *VolumeChange, off, reach int64) int64 {
	scratch := make([]byte, lookBytes) // reading backwards block by block would cost a seek each if the write log is not cached
	var before []byte                  // content that ends at offset at
	for at := off; at >= off-reach; at, before = at-blockSize, before[:len(before)-blockSize] {
		if len(c.Within(at-blockSize, at)) == 0 {
			return at
		}

		if len(before) == 0 {
			before = scratch[:min(lookBytes, at)]
			if readView(c.New, before, c.Volume, at-int64(len(before))) != nil {
				return at // the job that encodes this range reports the error
			}
		}

		if [4]byte(before[len(before)-4:]) == [4]byte{} {
			return at
		}
	}

	return off
}

// volume adds the blocks of one volume that belong to the pass of at.
func (k *cutter) volume(c *VolumeChange, at position) error {
	var last int64
	for _, x := range c.Extents {
		if x.Off < last || x.Len <= 0 || x.Len > c.Size-x.Off {
			return fmt.Errorf("extent of %d bytes at %d is out of order, or beyond the %d bytes of the volume", x.Len, x.Off, c.Size)
		}

		last = x.Off + x.Len
		for at.off = max(at.off, blockFloor(x.Off)); at.off < last; {
			pass, end := c.passAt(at.off)
			end = blockCeil(min(end, last))
			switch {
			case pass != at.pass:
			case x.Zero && x.Len > 2*blockSize: // a discard of any length encodes to almost nothing
				k.pieces[len(k.pieces)-1].zeroes += end - at.off
			default:
				k.add(at, end, x.Tag.Bulk())
			}
			at.off = end
		}
	}

	return nil
}

// add adds the leaf blocks from at up to end.
func (k *cutter) add(at position, end int64, bulk bool) {
	times := int64(1)
	if at.pass == passMeta {
		times = metaTimes
	}

	for at.off < end {
		if k.free*times < blockSize {
			k.pieces[len(k.pieces)-1].to = at
			k.pieces, k.free = append(k.pieces, piece{from: at}), k.size
		}
		n := min(end-at.off, blockFloor(k.free*times))
		p := &k.pieces[len(k.pieces)-1]
		p.bytes += n
		if bulk {
			p.large += n
		}
		k.free, at.off = k.free-n/times, at.off+n
	}
}
