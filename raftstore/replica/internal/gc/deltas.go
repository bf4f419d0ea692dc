package gc

import (
	"slices"

	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// sampleParts is the number of slots of each group that are encoded to estimate the gain of deltas.
const sampleParts = 32

// newWriter returns a Writer that keeps deltas, and makes new ones if the job may.
func (j *job) newWriter() *store.Writer {
	w := j.s.NewWriter()
	w.Deltas = &store.DeltaWriter{Admit: j.admitDelta}
	return w
}

// admitDelta implements store.DeltaWriter.Admit. A shared block stays whole, because a delta
// belongs to one address.
func (j *job) admitDelta(frame storepack.Ref, basePack uint32) bool {
	return j.makesDeltas && !j.referenced[frame] && !j.s.DamagedPacks.Has(basePack) && j.pin(basePack)
}

// referencedFrames returns the frames of the pack that have references.
func (j *job) referencedFrames() map[storepack.Ref]bool {
	referenced := map[storepack.Ref]bool{}
	for _, frames := range j.frames {
		for i := range frames {
			if frames[i].IsReference() {
				referenced[frames[i].Ref] = true
			}
		}
	}
	return referenced
}

// deltaGain estimates the bytes that deltas would save. An error only lowers the estimate.
func (j *job) deltaGain() (bytes int64) {
	m, err := j.s.Index.NewRelocator()
	if err != nil {
		return 0
	}
	defer m.Close()

	w := j.newWriter()
	defer w.Close()

	for id, frames := range j.frames {
		parts := partsOf(frames)
		for some := range slices.Chunk(parts, len(parts)/sampleParts+1) {
			blocks, _ := store.LiveBlocks(m, j.owners.Numbers[id], some[len(some)/2])
			bytes += int64(len(some)) * w.DeltaGain(blocks)
		}
	}

	return bytes
}
