package codec

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/replicate/pack"
)

// Stored finds blocks of a volume's new content that the provider already stores, in another volume
// or an older point. Its answers are hints: the pack always contains the content, and Pack.Lent
// additionally lists where the provider has it.
type Stored interface {
	// Stored returns the locations of the written 4 KiB blocks in [off, end) that the provider
	// stores, keyed by block number. It considers either the blocks of file-system metadata or the
	// others. It is safe for concurrent use.
	Stored(ctx context.Context, off, end int64, metadata bool) (map[int64]pack.Location, error)
}

// dedupFrame is the maximum bytes of literals in a frame that has deduplicated blocks. The frame
// must still fit in a pack after adding one last chunk and the control columns.
const dedupFrame = 5 << 20

// dedupState tracks the blocks of the open frame and pack that the provider already stores.
type dedupState struct {
	stored [numPass]map[int]map[int64]pack.Location // for the piece, by pass, index into changes and block number
	frame  []dedupRun                               // of the open frame
	bytes  int                                      // total size of the runs in frame
	pack   []pack.DedupRange                        // of the open pack
}

// dedupRun is a run of deduplicated blocks in the column of raw literals.
type dedupRun struct {
	at        int // offset in the column
	locations []pack.Location
}

// query queries which blocks of a piece the provider already stores.
func (l *dedupState) query(ctx context.Context, changes []VolumeChange, stretches []stretch) (err error) {
	for pass := range l.stored {
		l.stored[pass] = make(map[int]map[int64]pack.Location)
	}
	for _, s := range stretches {
		if c := &changes[s.change]; c.Stored != nil {
			if l.stored[s.pass][s.change], err = c.Stored.Stored(ctx, s.off, s.end, s.pass == passMeta); err != nil {
				return fmt.Errorf("asking what the provider stores of volume %s: %w", c.Volume, err)
			}
		}
	}
	return nil
}

// markDeduplicated marks the blocks of w that the provider stores and that would otherwise be sent
// whole.
func (j *job) markDeduplicated(i, pass int, w *window) {
	stored := j.dedup.stored[pass][i]
	for k := range w.blocks {
		b := &w.blocks[k]
		whole := w.off+int64((k+1)*blockSize) <= j.changes[i].Size
		literal := b.class == classify.LargeData || b.class == classify.MetadataOnly && b.before == 0
		b.deduplicated = whole && !stored[w.off/blockSize+int64(k)].IsZero() && literal && !b.unchanged
	}
}

// deduplicate writes the blocks [from, to) of w as raw literals, and records where the provider
// stores them.
func (j *job) deduplicate(i, pass int, w *window, from, to int) {
	c, f, class := &j.changes[i], &j.frame, j.blocks[from].class
	a, b := from*blockSize, to*blockSize
	j.beginChunk(c, pass, w, from, to)
	j.matcher.end(w, a, b)
	before, off := f.sizes(), w.off+int64(a)
	f.cols.uvarint(colGaps, uint64(off-f.end))

	run := dedupRun{at: len(f.cols[colRaw])}
	for k := from; k < to; k++ {
		run.locations = append(run.locations, j.dedup.stored[pass][i][w.off/blockSize+int64(k)])
	}

	f.token(opNone, uint8(class), w.new[a:b], true, 0)
	f.end = off + int64(b-a)
	f.account(class, EncodedDedup, before)
	f.shares[share{f.volume, class, EncodedDedup}][colRaw] -= b - a
	j.dedup.frame, j.dedup.bytes = append(j.dedup.frame, run), j.dedup.bytes+b-a
	j.learn(c.Volume, off, w.new[a:b], 1)
	s := &j.summary.Volumes[i]
	s.Counts[class].Chunks++
	n := &s.Encodings[class][EncodedDedup]
	n.Chunks, n.Bytes = n.Chunks+1, n.Bytes+uint64(b-a)
	j.traits, j.answer = j.features(i, pass, w, from, to, a, b, false), 0

	got := f.sizes()
	for col := range got {
		got[col] -= before[col]
	}

	got[colRaw] = 0
	j.decided(c.Volume, off, b-a, j.blocks[from:to], EncodedDedup, nil, got)
}

// literalBytes returns the number of bytes that count against frameLiterals in the open frame.
// Deduplicated bytes do not count, unless the frame has reached dedupFrame.
func (j *job) literalBytes() int {
	all := len(j.frame.cols[colData]) + len(j.frame.cols[colRaw])
	if j.dedup.bytes > 0 && all >= dedupFrame {
		return frameLiterals
	}
	return all - j.dedup.bytes
}

// closeFrame moves the frame's runs to the open pack. raw is the offset of the frame's raw literals
// in that pack.
func (l *dedupState) closeFrame(raw int) {
	for _, r := range l.frame {
		l.pack = pack.AppendDedupRange(l.pack, raw+r.at, r.locations)
	}
	l.frame, l.bytes = nil, 0
}

// closePack returns and resets the deduplicated ranges of the open pack.
func (l *dedupState) closePack() []pack.DedupRange {
	lent := l.pack
	l.pack = nil
	return lent
}
