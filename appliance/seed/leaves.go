package seed

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"sync"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs/reserve"
)

const (
	blockSize  = leaf.BlockSize
	pageLeaves = 512 // read at once
	samplesMax = 256
)

// writer is the importer.Sink that writes the leaves of a seed, and its content if that has to be
// unpacked.
type writer struct {
	leaves   *os.File
	unpacked *os.File // may be nil

	mu   sync.Mutex // guards the seed's Blocks and Samples
	seed *seed
}

func newWriter(d *seed, size int64) (w *writer, err error) {
	const flags = os.O_WRONLY | os.O_CREATE | os.O_TRUNC
	w = &writer{seed: d}
	if w.leaves, err = os.OpenFile(d.path(leavesFile), flags, 0o600); err != nil || !d.Unpacked {
		return w, err
	}
	if w.unpacked, err = os.OpenFile(d.path(unpackedFile), flags, 0o600); err == nil {
		err = w.unpacked.Truncate(size)
	}
	if err != nil {
		return nil, errors.Join(err, w.close())
	}
	return w, nil
}

// CheckSpace implements importer.Sink.
func (w *writer) CheckSpace(n int64) error {
	need := n / blockSize * leaf.EntryBytes
	if w.unpacked != nil {
		need += n
	}
	return reserve.Measure(w.seed.dir).Check("the seed "+w.seed.Source, need)
}

// WriteAt implements importer.Sink. It takes the rest of a partly written block for zeroes. If that
// is wrong, the block is never found.
func (w *writer) WriteAt(p []byte, off int64) error {
	if w.unpacked != nil {
		if _, err := w.unpacked.WriteAt(p, off); err != nil {
			return err
		}
	}

	if head := off % blockSize; head != 0 {
		p = append(make([]byte, head), p...)
	}

	var entries []byte
	number := off / blockSize
	for block := range slices.Chunk(p, blockSize) {
		l := leaf.Key{}.Of(block)
		if l != 0 {
			w.sample(number)
		}
		entries, number = binary.LittleEndian.AppendUint64(entries, uint64(l)), number+1
	}

	_, err := w.leaves.WriteAt(entries, off/blockSize*leaf.EntryBytes)
	return err
}

// sample counts a block with data, and keeps a uniform sample of those blocks.
func (w *writer) sample(block int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	d := w.seed
	if d.Blocks++; len(d.Samples) < samplesMax {
		d.Samples = append(d.Samples, block)
	} else if i := rand.N(d.Blocks); i < samplesMax {
		d.Samples[i] = block
	}
}

// Sync implements importer.Sink.
func (w *writer) Sync() error { return w.each((*os.File).Sync) }

func (w *writer) close() error { return w.each((*os.File).Close) }

func (w *writer) each(do func(*os.File) error) error {
	if w.unpacked == nil {
		return do(w.leaves)
	}
	leavesErr := do(w.leaves)
	unpackedErr := do(w.unpacked)
	return errors.Join(leavesErr, unpackedErr)
}

// matches returns the indexes of the leaves that d has at their blocks. An unreadable part of its
// table counts as zeroes.
func (d *seed) matches(blocks []uint64, leaves []leaf.Leaf) (hits []int) {
	f, err := os.Open(d.path(leavesFile))
	if err != nil {
		return nil
	}
	defer f.Close()

	page, loaded := make([]byte, pageLeaves*leaf.EntryBytes), int64(-1)
	for i, block := range blocks {
		if number := int64(block / pageLeaves); number != loaded {
			n, _ := f.ReadAt(page, number*int64(len(page)))
			clear(page[n:])
			loaded = number
		}
		if uint64(leaves[i]) == binary.LittleEndian.Uint64(page[block%pageLeaves*leaf.EntryBytes:]) {
			hits = append(hits, i)
		}
	}

	return hits
}
