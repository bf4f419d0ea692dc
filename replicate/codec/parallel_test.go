package codec

import (
	"bytes"
	"testing"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/pack"
)

// backwards opens the last frame first.
type backwards struct{}

func (backwards) Size() int { return 3 }

func (backwards) Each(n int, f func(int)) {
	for i := range n {
		f(n - 1 - i)
	}
}

// TestTogether decodes frames in order, whichever is opened first; each names a volume of its own.
func TestTogether(t *testing.T) {
	w, b := &frameWriter{}, pack.AppendHeader(nil, pack.Wire)
	w.startEpoch()

	for i := range byte(7) {
		data := bytes.Repeat([]byte{i + 1}, blockSize)
		w.begin(passData, volumeID(i+1), blockSize, 0)
		w.leaves(0, leaf.Key{}.Of(data))
		w.dataChunk(0, classify.LargeData, data, 0, nil)
		w.closeSegment()
		payload, _, _ := w.appendTo(nil, nil, FrameType, [numColumns]engine.Squeeze{})
		b = pack.AppendFrame(b, FrameType, payload)
		w.startFrame()
	}

	var chunks []Chunk
	to := target(nil, blockSize, &chunks)
	to.Parallel = backwards{}

	if err := Decode(t.Context(), Packs(b), to); err != nil || len(chunks) != 7 {
		t.Fatalf("%d chunks, %v", len(chunks), err)
	}

	for i, c := range chunks {
		if c.Volume != volumeID(byte(i+1)) || c.Data[0] != byte(i+1) {
			t.Errorf("chunk %d is of volume %s, with %d", i, c.Volume, c.Data[0])
		}
	}
}
