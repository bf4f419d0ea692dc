package codec

import (
	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/pack"
)

// Copier encodes an epoch in which blocks only become zero, or are copied from the same address of
// another volume. It needs their leaves, but no content. Unlike an Encoder, it therefore leaves the
// verification of its packs to their decoder.
type Copier struct {
	frame frameWriter
	packs []pack.Pack
	owner ident.VolumeID // any volume of the group, for pack.Tag
}

// copierFrameBlocks is the number of blocks from which a frame is closed.
const copierFrameBlocks = 1 << 16

// NewCopier returns a Copier for one epoch.
func NewCopier() *Copier {
	c := new(Copier)
	c.frame.startEpoch()
	return c
}

// Add encodes the n bytes at the block boundary off, at most MaxSegmentBytes, whose blocks in
// volume to change from the leaves before to after. Either all or none of after are 0. The calls
// for a volume must be consecutive and in address order.
func (c *Copier) Add(to, from ident.VolumeID, off, n int64, before, after []leaf.Leaf) {
	c.owner = to
	w := &c.frame
	if after[0] == 0 {
		w.begin(passData, to, 0, blockCeil(n))
		w.zeroChunk(off, n)
	} else {
		w.begin(passData, to, blockCeil(n), 0)
		w.cols.uvarint(colGaps, uint64(off-w.end))
		w.copy(uint8(classify.LargeData), nil, false, &match{
			n:    int(n),
			op:   opNear,
			from: origin{volume: w.number(from)},
		})
		w.end = off + n
	}

	for i := range after {
		w.leaves(before[i], after[i])
	}

	if len(w.known) >= copierFrameBlocks {
		c.closeFrame()
	}
}

func (c *Copier) closeFrame() {
	if c.frame.empty() {
		return
	}

	c.frame.closeSegment()
	if len(c.packs) == 0 || len(c.packs[len(c.packs)-1].Bytes) >= packMin {
		c.packs = append(c.packs, pack.Pack{Bytes: pack.AppendHeader(nil, pack.Wire)})
	}

	p := &c.packs[len(c.packs)-1]
	at := len(p.Bytes)
	p.Bytes, _, _ = c.frame.appendTo(pack.BeginFrame(p.Bytes), nil, oldestFrameType, [numColumns]engine.Squeeze{})
	pack.EndFrame(p.Bytes, at, oldestFrameType)
	c.frame.startFrame()
}

// Packs ends the epoch, and returns its packs in order.
func (c *Copier) Packs() []pack.Pack {
	c.closeFrame()
	for i := range c.packs {
		pack.Tag(c.packs[i].Bytes, c.owner)
		c.packs[i].Ref = refOf(c.packs[i].Bytes)
	}
	return c.packs
}
