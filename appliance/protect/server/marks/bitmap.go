package marks

import (
	"iter"
	"math/bits"
	"sync/atomic"
)

// Bitmap is a set of chunk numbers. Its summary has one bit for each word, so that the cost of a
// scan depends on the number of marks and hardly on the size of the disks. A writer sets the word
// before the summary, and Drain clears the summary before the word. Set and Has may run
// concurrently with any method.
type Bitmap struct {
	words, summary []atomic.Uint64
}

// NewBitmap returns an empty bitmap in private memory.
func NewBitmap(chunks int64) Bitmap {
	return bitmapIn(make([]atomic.Uint64, bitmapWords(chunks)), chunks)
}

func wordsFor(n int64) int64 { return (n + 63) / 64 }

// bitmapWords returns the size of a bitmap with its summary.
func bitmapWords(chunks int64) int64 { return wordsFor(chunks) + wordsFor(wordsFor(chunks)) }

func bitmapIn(memory []atomic.Uint64, chunks int64) Bitmap {
	return Bitmap{words: memory[:wordsFor(chunks)], summary: memory[wordsFor(chunks):bitmapWords(chunks)]}
}

// Set adds a chunk.
func (b Bitmap) Set(chunk int64) { b.or(chunk/64, 1<<(chunk%64)) }

func (b Bitmap) or(word int64, mask uint64) {
	b.words[word].Or(mask)
	b.summary[word/64].Or(1 << (word % 64))
}

// Unset removes a chunk.
func (b Bitmap) Unset(chunk int64) { b.words[chunk/64].And(^uint64(1 << (chunk % 64))) }

// Has reports whether a chunk is in the set.
func (b Bitmap) Has(chunk int64) bool { return b.words[chunk/64].Load()>>(chunk%64)&1 == 1 }

// ones yields the positions of the set bits of v, plus base.
func ones(v uint64, base int64) iter.Seq[int64] {
	return func(yield func(int64) bool) {
		for ; v != 0 && yield(base+int64(bits.TrailingZeros64(v))); v &= v - 1 {
		}
	}
}

// usedWords yields the numbers of the words that the summary lists. With take, it clears the
// summary as it proceeds.
func (b Bitmap) usedWords(take bool) iter.Seq[int64] {
	return func(yield func(int64) bool) {
		for i := range b.summary {
			v := b.summary[i].Load()
			if v == 0 {
				continue
			}
			if take {
				v = b.summary[i].Swap(0)
			}

			for word := range ones(v, int64(i)*64) {
				if !yield(word) {
					return
				}
			}
		}
	}
}

// All yields the chunks in ascending order.
func (b Bitmap) All() iter.Seq[int64] {
	return func(yield func(int64) bool) {
		for word := range b.usedWords(false) {
			for chunk := range ones(b.words[word].Load(), word*64) {
				if !yield(chunk) {
					return
				}
			}
		}
	}
}

// Count returns the number of chunks.
func (b Bitmap) Count() (n int64) {
	for word := range b.usedWords(false) {
		n += int64(bits.OnesCount64(b.words[word].Load()))
	}
	return n
}

// AddTo adds all chunks to another bitmap of the same size.
func (b Bitmap) AddTo(other Bitmap) {
	for word := range b.usedWords(false) {
		other.or(word, b.words[word].Load())
	}
}

// Drain removes every chunk whose Set had returned before the call. It adds each chunk to the other
// bitmaps first.
func (b Bitmap) Drain(into ...Bitmap) {
	for word := range b.usedWords(true) {
		v := b.words[word].Load()
		for _, other := range into {
			other.or(word, v)
		}
		b.words[word].And(^v)
	}
}

// repairSummary lists the words that a killed process left out of the summary.
func (b Bitmap) repairSummary() {
	for word := range b.words {
		if b.words[word].Load() != 0 {
			b.summary[word/64].Or(1 << (word % 64))
		}
	}
}
