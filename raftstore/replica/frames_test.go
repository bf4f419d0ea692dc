package replica

import (
	"bytes"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/target/ranges"
)

// A group shares all blocks of another group's frames, except for the last of the second frame and
// the first of the third. It gets only the frames that it has in full, and only if it asks for all
// of their blocks.
func TestFramesHaveNoOtherBlocks(t *testing.T) {
	a := newSource(t, 1)
	n, b, content := newNode(t, vfs.NewMem(), a, unthrottled), a.sibling(), a.random(copyBytes)
	n.addCopy(a, content, 0)
	content = slices.Clone(content)
	copy(content[2*index.SlotBytes-leaf.BlockSize:], b.random(2*leaf.BlockSize))
	p := n.addCopy(b, content, 0)
	n.shrink()
	wantCopies(t, n.Usage().PackBytes, 1)
	r, err := n.Point(p.point)
	n.must(err)

	for blocks, want := range map[int64][]int{64: {0, 48}, 63: {0}, 65: nil} {
		var got []int
		err := r.Frames(b.volumes[0].id, ranges.Set{{Len: blocks}}, func(first, count int, _ uint8, body []byte) {
			if got = append(got, first); !bytes.Equal(body, content[first*leaf.BlockSize:][:count*leaf.BlockSize]) {
				t.Errorf("the frame at block %d has other content", first)
			}
		})
		if !slices.Equal(got, want) || (err != nil) != (want == nil) {
			t.Errorf("%d blocks: frames at %v, want %v: %v", blocks, got, want, err)
		}
	}
}
