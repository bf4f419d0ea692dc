package codec

import (
	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/leaf"
)

// Classes compares old and new, the content of one range of a volume at two times. It calls emit,
// in address order, for each run of changed leaf blocks of one class. The classes are those that a
// single epoch from old to new would assign. off is the start of the range and must be a multiple
// of the leaf block size. old and new must have the same length. m may be nil.
func Classes(old, new []byte, off int64, m *classify.Map, emit func(off, n int64, class classify.Class)) {
	blocks := make([]block, 0, (len(new)+blockSize-1)/blockSize)
	for at := 0; at < len(new); at += blockSize {
		end := min(at+blockSize, len(new))
		kind, _ := m.RegionAt(off + int64(at))
		blocks = append(blocks, classifyBlock(leaf.Key{}, old[at:end], new[at:end], kind.IsMetadata()))
	}

	joinRuns(blocks)

	for i := 0; i < len(blocks); {
		j := i + 1
		for j < len(blocks) && blocks[j].unchanged == blocks[i].unchanged && blocks[j].class == blocks[i].class {
			j++
		}
		if !blocks[i].unchanged {
			from, to := i*blockSize, min(j*blockSize, len(new))
			emit(off+int64(from), int64(to-from), blocks[i].class)
		}
		i = j
	}
}
