package codec

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
)

// packMin is the size in bytes below which the frames of a piece share a pack with those of
// neighbouring pieces.
const packMin = 1 << 20

// packSizes bounds the wire packs of an epoch, in bytes. A single frame may exceed most, and so may
// the raw literals of its last window.
type packSizes struct {
	least int // as packMin
	most  int // of a pack, and of the raw literals of a frame
}

var (
	largePacks = packSizes{packMin, pack.MaxBytes}
	smallPacks = packSizes{frameRaw, 2 * frameRaw}
)

// smallPacksPiecesMax is the most pieces that an epoch with small packs has. Its commit lists every
// pack, and must fit in one message.
const smallPacksPiecesMax = 1024

func (o *Options) packSizesFor(pieces []piece) packSizes {
	if o.SmallPacks != nil && o.SmallPacks(piecesBytes(pieces)) && len(pieces) <= smallPacksPiecesMax {
		return smallPacks
	}
	return largePacks
}

// closeFrame verifies the open frame by decoding it, compresses it into the open pack or a new one,
// and verifies the compressed form too.
func (j *job) closeFrame() error {
	if j.frame.empty() {
		return nil
	}

	j.frame.closeSegment()
	j.verify.known = j.frame.known
	endBefore := j.verifiedEnd()
	if err := j.verify.plainFrame(context.Background(), &j.frame.frameContent); err != nil {
		return fmt.Errorf("the encoded data does not decode to the original: %w", err)
	}
	if len(j.open) == 0 {
		j.open = pack.AppendHeader(j.open, pack.Wire)
	}

	var size [numColumns]int
	at, how := len(j.open), j.chooseCompression()
	j.open, j.scratch, size = j.frame.appendTo(pack.BeginFrame(j.open), j.scratch, j.enc.frameType, how)
	pack.EndFrame(j.open, at, j.enc.frameType)

	if err := j.check.readsAs(j.open[at+pack.FrameHeadBytes:], j.enc.frameType, &j.frame.frameContent); err != nil {
		return fmt.Errorf("the compressed data does not decompress to the original: %w", err)
	}

	j.recordFrameCost(size, len(j.open)-at)
	if len(j.open) > j.sizes.most && at > pack.HeaderBytes {
		j.closePack(j.open[:at])
		j.packEnds[len(j.packs)-1] = endBefore
		j.open = append(j.open[:pack.HeaderBytes], j.open[at:]...)
	}

	j.dedup.closeFrame(len(j.open) - len(j.frame.cols[colRaw])) // raw literals are the last column of a frame
	j.frame.startFrame()
	j.touched, j.before = 0, j.results.total
	j.verifiedResults = j.matcher.resultsDigest
	return nil
}

// frameCheck holds the buffers for decompressing a frame to verify it.
type frameCheck struct {
	reader  frameReader
	scratch []byte
}

func (c *frameCheck) readsAs(payload []byte, frameType uint8, f *frameContent) (err error) {
	var fresh []ident.VolumeID
	if fresh, c.scratch, err = c.reader.open(payload, frameType, nil, c.scratch); err != nil {
		return err
	}
	if !slices.Equal(fresh, f.fresh) || c.reader.segments != uint64(f.segments) || !slices.EqualFunc(c.reader.cols[:], f.cols[:], bytes.Equal) {
		return errors.New("the content differs")
	}
	return nil
}

// closePack adds a copy of b to the packs of the piece. A small pack gets no ID yet, because the
// collector may append more frames to it.
func (j *job) closePack(b []byte) {
	if len(b) == 0 {
		return
	}
	p := pack.Pack{Bytes: bytes.Clone(b), Lent: j.dedup.closePack()}
	if len(b) >= j.sizes.least {
		p.Ref = j.finishPack(p.Bytes)
		j.addCost(&j.summary, j.largest, pack.HeaderBytes)
	}
	j.packs = append(j.packs, p)
}

// finishPack tags a complete wire pack with the group's first volume, and returns its name.
func (ep *epoch) finishPack(b []byte) pack.Ref {
	pack.Tag(b, ep.volumes[0])
	return refOf(b)
}

func refOf(b []byte) pack.Ref { return pack.Ref{ID: pack.Sum(b), Size: uint32(len(b))} }
