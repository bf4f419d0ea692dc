package leaf

import (
	"cmp"
	"math/bits"
	"slices"
)

const chunkPages = 4096

// pageSet is a set of page numbers, stored as a sparse bitmap. The zero value is empty.
type pageSet struct{ chunks []pageChunk } // sorted by first

type pageChunk struct {
	first int64 // a multiple of chunkPages
	words *[chunkPages / 64]uint64
}

// search returns the position of the chunk that contains page, or of the first chunk after it.
func (s *pageSet) search(page int64) (int, bool) {
	return slices.BinarySearchFunc(s.chunks, page-page%chunkPages, func(c pageChunk, first int64) int { return cmp.Compare(c.first, first) })
}

func (s *pageSet) add(page int64) {
	i, found := s.search(page)
	if !found {
		s.chunks = slices.Insert(s.chunks, i, pageChunk{page - page%chunkPages, new([chunkPages / 64]uint64)})
	}
	s.chunks[i].words[page%chunkPages/64] |= 1 << (page % 64)
}

func (s *pageSet) has(page int64) bool {
	i, found := s.search(page)
	return found && s.chunks[i].words[page%chunkPages/64]&(1<<(page%64)) != 0
}

// next returns the first member that is not below page, or false if there is none.
func (s *pageSet) next(page int64) (int64, bool) {
	i, _ := s.search(page)
	for _, c := range s.chunks[i:] {
		for at := max(page-c.first, 0); at < chunkPages; at += 64 - at%64 {
			if word := c.words[at/64] >> (at % 64); word != 0 {
				return c.first + at + int64(bits.TrailingZeros64(word)), true
			}
		}
	}
	return 0, false
}
