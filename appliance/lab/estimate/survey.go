package estimate

import (
	"cmp"
	"context"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/appliance/transfer/importer"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/codec"
)

const surveyReaders = 4

// limits bound the work of each phase.
type limits struct {
	mapping, survey, reading, encoding time.Duration
	cells                              int64
	windows                            int
}

// With these limits, the phases take less than a minute together.
var defaultLimits = limits{
	mapping:  6 * time.Second,
	survey:   22 * time.Second,
	reading:  3 * time.Second,
	encoding: 15 * time.Second,
	cells:    4 << 30 / cellBytes,
	windows:  32,
}

// cellSample describes a cell that has data. The sizes are in bytes.
type cellSample struct {
	number int64
	data   int64 // without blocks of zeroes
	stored int64 // compressed
	price  int64 // compressed, without the blocks that the survey had seen before
	common int64 // the part of stored for the blocks that this cell showed to be in several windows
}

// sighting is what the survey knows about a block.
type sighting struct {
	window   int32 // in which it was first seen, on any disk
	repeated bool  // it was seen again
	common   bool  // it was seen in another window
}

// survey is a sample of the cells of all disks.
type survey struct {
	cells cellMap
	seed  maphash.Seed

	mu      sync.Mutex // guards the following while the survey runs
	read    int64      // cells, including those without data
	samples []cellSample
	blocks  map[uint64]sighting // by hash
}

// takeSurvey samples the disks until it has read them whole or reaches a limit. It reads the same
// offsets of all disks, so that it finds what the clones of a template share, however large they are.
func takeSurvey(ctx context.Context, disks []importer.Source, limit limits) (*survey, error) {
	cells, err := mapCells(disks, limit.mapping)
	if err != nil {
		return nil, err
	}

	s := &survey{cells: cells, seed: maphash.MakeSeed(), blocks: map[uint64]sighting{}}
	step := goldenStep(cells.count)
	deadline := time.Now().Add(limit.survey)

	var taken atomic.Int64
	readers, ctx := errgroup.WithContext(ctx)
	for range surveyReaders {
		readers.Go(func() error {
			buf := make([]byte, cellBytes)
			for ctx.Err() == nil {
				n := taken.Add(1)
				if n > min(cells.count, limit.cells) {
					return nil
				}

				cell := n * step % cells.count
				row := cells.cellsAt(cells.placeOf(cell).off)
				if row[0] != cell { // each offset has one chance, however many disks have data there
					continue
				}
				for _, cell := range row {
					if err := s.add(cell, buf); err != nil {
						return err
					}
				}
				if time.Now().After(deadline) {
					return nil
				}
			}
			return ctx.Err()
		})
	}

	err = readers.Wait()
	slices.SortFunc(s.samples, func(a, b cellSample) int { return cmp.Compare(a.number, b.number) })
	return s, err
}

// add reads and prices one cell.
func (s *survey) add(cell int64, buf []byte) error {
	at := s.cells.placeOf(cell)
	content, err := at.read(buf)
	if err != nil {
		return err
	}

	sample := cellSample{number: cell}
	sample.data, sample.stored = codec.PriceNew(content)
	sample.price = sample.stored

	var duplicates, common int64
	s.clearBlocks(content, func(hash uint64) bool {
		before, now := s.noteBlock(hash, int32(at.off/windowBytes))
		if now.repeated {
			duplicates++
		}
		if now.common && !before.common {
			common++
		}
		return now.repeated
	})
	if duplicates > 0 {
		_, sample.price = codec.PriceNew(content)
		sample.common = (sample.stored - sample.price) * common / duplicates
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.read++
	if sample.data > 0 {
		s.samples = append(s.samples, sample)
	}
	return nil
}

// noteBlock records that a block was seen in a window.
func (s *survey) noteBlock(hash uint64, window int32) (before, now sighting) {
	s.mu.Lock()
	defer s.mu.Unlock()

	before, seen := s.blocks[hash]
	now = sighting{window: window}
	if seen {
		now = sighting{window: before.window, repeated: true, common: before.common || window != before.window}
	}
	s.blocks[hash] = now
	return before, now
}

// clearBlocks zeroes the blocks of content that are duplicates.
func (s *survey) clearBlocks(content []byte, isDuplicate func(hash uint64) bool) {
	for block := range slices.Chunk(content, leaf.BlockSize) {
		if !leaf.IsZero(block) && isDuplicate(maphash.Bytes(s.seed, block)) {
			clear(block)
		}
	}
}

// priceOf returns the part of the survey's total price that stands for content. Duplicates count as
// in that total: only if the survey has found them. priceOf overwrites content.
func (s *survey) priceOf(content []byte) (price int64) {
	seen := map[uint64]bool{}
	s.clearBlocks(content, func(hash uint64) bool {
		duplicate := seen[hash]
		seen[hash] = s.blocks[hash].repeated
		return duplicate
	})

	for cell := range slices.Chunk(content, cellBytes) {
		_, compressed := codec.PriceNew(cell)
		price += compressed
	}
	return price
}

// total extrapolates a quantity of the samples to all cells.
func (s *survey) total(quantity func(cellSample) int64) int64 {
	return int64(float64(s.sum(quantity)) * float64(s.cells.count) / float64(max(s.read, 1)))
}

func (s *survey) sum(quantity func(cellSample) int64) (sum int64) {
	for _, sample := range s.samples {
		sum += quantity(sample)
	}
	return sum
}

// totalPrice estimates the price of all distinct blocks. A block that was seen in several windows is
// not extrapolated, because the cells that were left out mostly have further copies of such blocks.
func (s *survey) totalPrice() int64 {
	rare := s.total(func(c cellSample) int64 { return c.price - c.common })
	return max(rare, 0) + s.sum(func(c cellSample) int64 { return c.common })
}

// samplesMin is the number of random samples with data that give a quarter as the margin of error,
// at two standard deviations.
const samplesMin = 64

// rough reports whether the survey has found too little data for a reliable total.
func (s *survey) rough() bool {
	return s.read < s.cells.count && len(s.samples) < samplesMin*len(s.cells.byDisk)
}
