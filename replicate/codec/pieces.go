package codec

import (
	"fmt"

	"github.com/weirstor/weir/classify"
)

// An epoch is cut into pieces, which are encoded side by side. A piece copies from itself and from the previous point, and where it ends
// depends on the epoch alone: so the packs are the same whoever made them, and those that are made anew after a break need not travel.
const (
	pieceSize = frameMade // of leaf blocks: one frame where little has changed, two packs where nothing compresses

	// Half of all changed metadata equals another block of its epoch, so a piece takes so many times as much of it.
	metaTimes = 4
)

// position is a leaf block in the order of an epoch.
type position struct {
	pass   int
	change int // index of the volume's change
	off    int64
}

// piece is what an epoch wrote from one position up to another.
type piece struct {
	from, to position
	bytes    int64 // of its leaf blocks, but for extents of zeroes
	zeroes   int64
	large    int64 // of bytes, what the path has tagged as LargeData
}

// bulk reports whether most of p came in large writes.
func (p *piece) bulk() bool { return p.large > p.bytes/2 }

// stretch is the part of a piece that is of one pass and volume.
type stretch struct {
	position
	end int64
}

// stretches lists those of p in order.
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
		if s.off < s.end && len(c.Extents) > 0 && (at.pass == passData || c.Map != nil) {
			list = append(list, s)
		}
		at = position{at.pass, at.change + 1, 0}
	}
	return list
}

// cutter makes the pieces of an epoch.
type cutter struct {
	size   int64 // of a piece, bytes
	room   int64 // of the last one
	pieces []piece
}

// cut returns pieces of so many bytes, at least one. Of several, none is empty.
func cut(changes []VolumeChange, size int64) ([]piece, error) {
	k := cutter{size: size, room: size, pieces: make([]piece, 1)}
	for pass := range numPass {
		for i := range changes {
			if err := k.volume(&changes[i], position{pass: pass, change: i}); err != nil {
				return nil, fmt.Errorf("encoding volume %s: %w", changes[i].Volume, err)
			}
		}
	}
	k.pieces[len(k.pieces)-1].to = position{pass: passData, change: len(changes)}
	for i := 1; i < len(k.pieces) && len(k.pieces) <= wavePieces; i++ { // a longer epoch would wait for these reads
		if at := &k.pieces[i].from; at.pass == passData {
			at.off = fileStart(&changes[at.change], at.off, size/8)
			k.pieces[i-1].to = *at
		}
	}
	return k.pieces, nil
}

// fileStart is where the file that was written at off seems to begin, after a block that ends in zeroes; off if that is not within reach
// bytes. A deflate stream that is cut in two would travel as it is.
func fileStart(c *VolumeChange, off, reach int64) int64 {
	room := make([]byte, lookBytes) // block by block and backwards, a log that is not cached would take a seek for each
	var before []byte               // what ends at at
	for at := off; at >= off-reach; at, before = at-blockSize, before[:len(before)-blockSize] {
		if len(c.Within(at-blockSize, at)) == 0 {
			return at
		}
		if len(before) == 0 {
			before = room[:min(lookBytes, at)]
			if readView(c.New, before, c.Volume, at-int64(len(before))) != nil {
				return at // who encodes what can not be read tells of it
			}
		}
		if [4]byte(before[len(before)-4:]) == [4]byte{} {
			return at
		}
	}
	return off
}

// volume adds what belongs to one pass of one volume.
func (k *cutter) volume(c *VolumeChange, at position) error {
	var last int64
	for _, x := range c.Extents {
		if x.Off < last || x.Len <= 0 || x.Len > c.Size-x.Off {
			return fmt.Errorf("extent of %d bytes at %d is out of order, or beyond the %d bytes of the volume", x.Len, x.Off, c.Size)
		}
		last = x.Off + x.Len
		for at.off = max(at.off, blockFloor(x.Off)); at.off < last; {
			pass, end := passAt(c.Map, at.off)
			end = blockCeil(min(end, last))
			switch {
			case pass != at.pass:
			case x.Zero && x.Len > 2*blockSize: // a discard of any length becomes next to nothing
				k.pieces[len(k.pieces)-1].zeroes += end - at.off
			default:
				k.add(at, end, x.Tag.Class())
			}
			at.off = end
		}
	}
	return nil
}

// add adds the leaf blocks from at up to end.
func (k *cutter) add(at position, end int64, class classify.Class) {
	times := int64(1)
	if at.pass == passMeta {
		times = metaTimes
	}
	for at.off < end {
		if k.room*times < blockSize {
			k.pieces[len(k.pieces)-1].to = at
			k.pieces, k.room = append(k.pieces, piece{from: at}), k.size
		}
		n := min(end-at.off, blockFloor(k.room*times))
		p := &k.pieces[len(k.pieces)-1]
		if p.bytes += n; class == classify.LargeData {
			p.large += n
		}
		k.room, at.off = k.room-n/times, at.off+n
	}
}
