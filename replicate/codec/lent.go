package codec

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/replicate/pack"
)

// Stored tells which blocks of a volume's new content the provider stores already, of another volume or an older point. What
// it tells is a hint: the pack has the content in any case, and says beside it where the provider has the same.
type Stored interface {
	// Stored returns where the written blocks of 4 KiB in [off, end) are stored, by their numbers. Safe for concurrent use.
	Stored(ctx context.Context, off, end int64) (map[int64]pack.Location, error)
}

// lentFrame is how much content a frame has at most when some of it is lent, bytes: together with a last chunk and the
// columns that say what is what it must fit into a pack.
const lentFrame = 5 << 20

// lending notes what of the open frame and pack the provider stores.
type lending struct {
	stored map[int]map[int64]pack.Location // of the piece, by change and block
	frame  []lentRun                       // of the open frame
	bytes  int                             // that these stand for
	pack   []pack.Lent                     // of the open pack
}

// lentRun is content of the column of raw literals.
type lentRun struct {
	at        int // in the column
	locations []pack.Location
}

// ask finds out what the provider stores of the data of a piece.
func (l *lending) ask(ctx context.Context, changes []VolumeChange, stretches []stretch) (err error) {
	l.stored = make(map[int]map[int64]pack.Location)
	for _, s := range stretches {
		if c := &changes[s.change]; c.Stored != nil && s.pass == passData {
			if l.stored[s.change], err = c.Stored.Stored(ctx, s.off, s.end); err != nil {
				return fmt.Errorf("asking what the provider stores of volume %s: %w", c.Volume, err)
			}
		}
	}
	return nil
}

// lookLent marks the new blocks of w that the provider stores and that would travel as a whole.
func (j *job) lookLent(i int, w *window) {
	stored := j.lent.stored[i]
	for k := range w.blocks {
		b := &w.blocks[k]
		whole := w.off+int64((k+1)*blockSize) <= j.changes[i].Size
		b.lent = whole && !stored[w.off/blockSize+int64(k)].IsZero() && b.class == classify.LargeData && !b.unchanged
	}
}

// borrow writes the blocks [from, to) of w as literals that are not compressed, and notes where the provider has them.
func (j *job) borrow(i int, w *window, from, to int) {
	c, f := &j.changes[i], &j.frame
	a, b := from*blockSize, to*blockSize
	f.begin(passData, c.Volume, int64(b-a), 0)
	for k := from; k < to; k++ {
		f.leaves(j.blocks[k].before, j.blocks[k].after)
	}
	j.matcher.end(w, a, b)
	before, off := f.sizes(), w.off+int64(a)
	f.cols.uvarint(colGaps, uint64(off-f.end))
	run := lentRun{at: len(f.cols[colRaw])}
	for k := from; k < to; k++ {
		run.locations = append(run.locations, j.lent.stored[i][w.off/blockSize+int64(k)])
	}
	f.token(opNone, uint8(classify.LargeData), w.new[a:b], true, 0)
	f.end = off + int64(b-a)
	f.account(classify.LargeData, EncodedLent, before)
	f.shares[share{f.volume, classify.LargeData, EncodedLent}][colRaw] -= b - a
	j.lent.frame, j.lent.bytes = append(j.lent.frame, run), j.lent.bytes+b-a
	j.learn(c.Volume, off, w.new[a:b], 1)
	s := &j.summary.Volumes[i]
	s.Counts[classify.LargeData].Chunks++
	n := &s.Encodings[classify.LargeData][EncodedLent]
	n.Chunks, n.Bytes = n.Chunks+1, n.Bytes+uint64(b-a)
	j.traits, j.answer = j.features(i, passData, w, from, to, a, b), 0
	got := f.sizes()
	for col := range got {
		got[col] -= before[col]
	}
	got[colRaw] = 0
	j.decided(c.Volume, off, b-a, j.blocks[from:to], EncodedLent, nil, got)
}

// unlent is how much of the bound on a frame's literals the open frame has used, bytes: what is lent counts only as far as
// the frame must fit into a pack.
func (j *job) unlent() int {
	all := len(j.frame.cols[colData]) + len(j.frame.cols[colRaw])
	if j.lent.bytes > 0 && all >= lentFrame {
		return frameLiterals
	}
	return all - j.lent.bytes
}

// closeFrame notes that the raw literals of the frame begin at byte raw of the open pack.
func (l *lending) closeFrame(raw int) {
	for _, r := range l.frame {
		l.pack = pack.AppendLent(l.pack, raw+r.at, r.locations)
	}
	l.frame, l.bytes = nil, 0
}

// closePack returns what the pack borrows.
func (l *lending) closePack() []pack.Lent {
	lent := l.pack
	l.pack = nil
	return lent
}
