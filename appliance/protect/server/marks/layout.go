package marks

import "sort"

// ChunkBytes is the amount of a disk that one bit stands for. The last chunk of a disk may be
// shorter.
const ChunkBytes = 64 << 10

// Layout numbers the chunks of all disks consecutively, and places the bitmaps in the shared
// memory.
type Layout struct {
	sizes []int64
	first []int64 // of each disk, and then the number of chunks
}

// NewLayout returns the layout for disks with these sizes in bytes.
func NewLayout(sizes []int64) Layout {
	l := Layout{sizes: sizes, first: []int64{0}}
	for i, size := range sizes {
		l.first = append(l.first, l.first[i]+(size+ChunkBytes-1)/ChunkBytes)
	}
	return l
}

// Chunks returns the number of chunks of all disks.
func (l Layout) Chunks() int64 { return l.first[len(l.sizes)] }

// Span returns the first chunk of a disk, and the one after its last.
func (l Layout) Span(disk int) (first, end int64) { return l.first[disk], l.first[disk+1] }

// Locate returns the byte range of up to n chunks that start at chunk. The range stops at the end
// of the disk.
func (l Layout) Locate(chunk, n int64) (disk int, off, size int64) {
	disk = sort.Search(len(l.sizes), func(i int) bool { return l.first[i+1] > chunk })
	off = (chunk - l.first[disk]) * ChunkBytes
	return disk, off, min(n*ChunkBytes, l.sizes[disk]-off)
}

// Position says at which 64-bit words of the shared memory a bitmap and its summary start.
type Position struct{ Words, Summary int64 }

func (l Layout) position(n int64) Position {
	start := headerWords + n*bitmapWords(l.Chunks())
	return Position{Words: start, Summary: start + wordsFor(l.Chunks())}
}

// Dirty returns the position of Marks.Dirty.
func (l Layout) Dirty() Position { return l.position(0) }

// Issued returns the position of Marks.Issued.
func (l Layout) Issued() Position { return l.position(1) }

// Words returns the size of the shared memory in 64-bit words.
func (l Layout) Words() int64 { return l.position(3).Words }
