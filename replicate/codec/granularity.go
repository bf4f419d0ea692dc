package codec

import (
	"bytes"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/codec/lanes"
)

// Thresholds for assigning the five classes. Sizes are bytes within one leaf block unless noted.
const (
	smallChanged  = 512      // a block with at most this many changed bytes is SmallData
	mediumRunMax  = 64 << 10 // a longer contiguous run, over several blocks, is LargeData
	mediumDensity = 4        // a run is contiguous if at most one byte in this many is unchanged
	edgeSlack     = 16       // bytes at the edge of a block that may be equal by chance within a run
)

// block is the result of comparing the old and new content of one leaf block.
type block struct {
	class        classify.Class
	unchanged    bool
	deduplicated bool // the provider already stores the block, so no literal is sent
	bulk         bool // the block is sent in a bulk pack
	first, last  int  // changed bytes lie in [first, last), within the block
	changed      int
	rest         bool // only zeroes follow last, as at the end of a file
	before       leaf.Leaf
	after        leaf.Leaf
}

// zero reports whether the block has become zero.
func (b *block) zero() bool { return b.class == classify.ZeroBlock && !b.unchanged }

// begins and ends report whether the changed bytes reach the beginning and the end of the block.
func (b *block) begins() bool { return b.first <= edgeSlack }
func (b *block) ends() bool   { return b.last >= blockSize-edgeSlack || b.rest }

// dense reports whether the changed bytes of the block are one run.
func (b *block) dense() bool {
	span := b.last - b.first
	return span-b.changed <= span/mediumDensity
}

// classifyBlock compares the old and the new content of one block, and hashes them with key.
func classifyBlock(key leaf.Key, old, new []byte, meta bool) block {
	before := key.Of(old)
	if bytes.Equal(old, new) {
		return block{before: before, after: before, unchanged: true}
	}
	return changedBlock(before, key.Of(new), old, new, meta)
}

// changedBlock describes a block whose old and new content differ.
func changedBlock(before, after leaf.Leaf, old, new []byte, meta bool) block {
	b := block{before: before, after: after}

	b.first = matchForward(old, new)
	b.last = len(new) - matchBackward(old, new)
	b.changed = lanes.Changed(old[b.first:b.last], new[b.first:b.last])
	b.rest = leaf.IsZero(new[b.last:])

	switch {
	case b.after == 0:
		b.class = classify.ZeroBlock
	case meta:
		b.class = classify.MetadataOnly
	case b.before == 0:
		b.class = classify.LargeData
	case b.changed <= smallChanged:
		b.class = classify.SmallData
	case b.dense() && !(b.begins() && b.ends()):
		b.class = classify.MediumData
	case b.changed > len(new)/2:
		b.class = classify.LargeData
	default:
		b.class = classify.SmallData
	}

	return b
}

// wholeBlock describes a block that is sent in full, because its old content is unknown.
func wholeBlock(key leaf.Key, new []byte, meta bool) block {
	b := block{class: classify.LargeData, last: len(new), changed: len(new), after: key.Of(new)}
	switch {
	case b.after == 0:
		b.class = classify.ZeroBlock
	case meta:
		b.class = classify.MetadataOnly
	}
	return b
}

// joinRuns reclassifies contiguous runs that span several blocks. A short run that begins or ends
// inside a block becomes MediumData as a whole. In any other run, the fully covered blocks become
// LargeData.
func joinRuns(blocks []block) {
	for i := 0; i < len(blocks); {
		j := i + 1
		if !joinable(&blocks[i]) {
			i = j
			continue
		}

		for j < len(blocks) && joinable(&blocks[j]) && blocks[j-1].ends() && blocks[j].begins() {
			j++
		}

		if j-i > 1 {
			setRun(blocks[i:j])
		}

		i = j
	}
}

func joinable(b *block) bool {
	return !b.unchanged && (b.class == classify.MediumData || b.class == classify.LargeData || b.class == classify.SmallData) && b.dense()
}

func setRun(run []block) {
	n := 0
	for i := range run {
		n += run[i].last - run[i].first
	}

	first, last := &run[0], &run[len(run)-1]
	partial := !first.begins() && first.before != 0 || !last.ends() && last.before != 0
	class := classify.LargeData
	if partial && n <= mediumRunMax && n > smallChanged {
		class = classify.MediumData
	}

	for i := range run {
		if class == classify.MediumData || run[i].class == classify.MediumData && run[i].begins() && run[i].ends() {
			run[i].class = class
		}
	}
}
