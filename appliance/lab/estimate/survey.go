package estimate

import (
	"cmp"
	"context"
	"hash/maphash"
	"math"
	"math/big"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/appliance/transfer/importer"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/target/ranges"
)

const (
	cellBytes     = pack.SlotBytes // the unit in which a node compresses, and in which an import leaves holes
	mapQueryBytes = 1 << 30        // length of the range in one Extents call
	sequenceBytes = 16 << 20       // so long that a seek adds little to its time
	surveyReaders = 4
)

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

// place is an offset on one of the disks.
type place struct {
	disk importer.Source
	off  int64
}

// read fills as much of buf as the disk has from p on.
func (p place) read(buf []byte) ([]byte, error) {
	buf = buf[:min(int64(len(buf)), p.disk.Size()-p.off)]
	return buf, p.disk.ReadAt(buf, p.off)
}

// cellMap numbers the cells that may have data, on all disks.
type cellMap struct {
	runs  []cellRun
	count int64
}

// cellRun is a sequence of adjacent cells.
type cellRun struct {
	place
	first int64 // number of the cell at place
}

// mapCells leaves out the holes that the disks report within the given time. The survey finds the
// others, as it does on a block device.
func mapCells(disks []importer.Source, limit time.Duration) (m cellMap, _ error) {
	for _, disk := range disks {
		cells, err := allocatedCells(disk, time.Now().Add(limit/time.Duration(len(disks))))
		if err != nil {
			return m, err
		}

		for _, r := range cells {
			m.runs = append(m.runs, cellRun{place{disk, r.Off * cellBytes}, m.count})
			m.count += r.Len
		}
	}

	return m, nil
}

// allocatedCells returns ranges in units of cells.
func allocatedCells(disk importer.Source, deadline time.Time) (cells ranges.Set, _ error) {
	add := func(from, to int64) { cells.Add(from/cellBytes, (to+cellBytes-1)/cellBytes-from/cellBytes) }

	for off, size := int64(0), disk.Size(); off < size; {
		if time.Now().After(deadline) {
			add(off, size)
			break
		}

		extents, err := disk.Extents(off, min(mapQueryBytes, size-off))
		if err != nil {
			return nil, err
		}

		for _, x := range extents {
			if !x.Zero {
				add(off, min(off+x.Len, size))
			}
			off += x.Len
		}
	}

	return cells, nil
}

func (m cellMap) placeOf(cell int64) place {
	run := m.runs[m.runAfter(cell)-1]
	return place{run.disk, run.off + (cell-run.first)*cellBytes}
}

// runAfter returns the index of the first run that begins after a cell, or len(m.runs).
func (m cellMap) runAfter(cell int64) int {
	return sort.Search(len(m.runs), func(i int) bool { return m.runs[i].first > cell })
}

// endOfRun returns the number that follows the last cell in the run of a cell.
func (m cellMap) endOfRun(cell int64) int64 {
	if i := m.runAfter(cell); i < len(m.runs) {
		return m.runs[i].first
	}
	return m.count
}

// goldenStep returns a step that visits each of n cells once, modulo n. It is near the golden
// section of n, so that the cells visited so far are always evenly spread, and do not coincide with
// the regular structures of a file system.
func goldenStep(n int64) int64 {
	step := max(1, int64(float64(n)/math.Phi))
	for new(big.Int).GCD(nil, nil, big.NewInt(step), big.NewInt(n)).Int64() != 1 {
		step++
	}
	return step
}

// secondsToRead estimates the time to read all cells in sequence, from evenly spread runs. They
// include empty space, which a thin device reads faster than data. Nothing else may use the disks or
// the processors meanwhile.
func (m cellMap) secondsToRead(limit limits) (float64, error) {
	buf := make([]byte, sequenceBytes)
	clear(buf) // the first use of the memory is not the disk's time

	var read int64
	step, began := goldenStep(m.count), time.Now()
	for n := range min(m.count, int64(limit.windows)) {
		cell := n * step % m.count
		length := min(sequenceBytes, (m.endOfRun(cell)-cell)*cellBytes) // without the holes of a file
		content, err := m.placeOf(cell).read(buf[:length])
		if err != nil {
			return 0, err
		}

		read += int64(len(content))
		if time.Since(began) > limit.reading {
			break
		}
	}

	return time.Since(began).Seconds() * float64(m.count*cellBytes) / float64(max(read, 1)), nil
}

// cellSample describes a cell that has data. The sizes are in bytes.
type cellSample struct {
	number int64
	data   int64 // without blocks of zeroes
	stored int64 // compressed
	price  int64 // compressed, without the blocks that the survey had seen before
}

// survey is a sample of the cells of all disks.
type survey struct {
	cells cellMap
	seed  maphash.Seed

	mu       sync.Mutex // guards the following while the survey runs
	read     int64      // cells, including those without data
	samples  []cellSample
	repeated map[uint64]bool // by hash, for each block that was seen: whether it was seen again
}

// takeSurvey samples the disks until it has read them whole or reaches a limit.
func takeSurvey(ctx context.Context, disks []importer.Source, limit limits) (*survey, error) {
	cells, err := mapCells(disks, limit.mapping)
	if err != nil {
		return nil, err
	}

	s := &survey{cells: cells, seed: maphash.MakeSeed(), repeated: map[uint64]bool{}}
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
				if err := s.add(n*step%cells.count, buf); err != nil || time.Now().After(deadline) {
					return err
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
	content, err := s.cells.placeOf(cell).read(buf)
	if err != nil {
		return err
	}

	sample := cellSample{number: cell}
	sample.data, sample.stored = codec.PriceNew(content)
	sample.price = sample.stored
	if s.clearBlocks(content, s.noteBlock) {
		_, sample.price = codec.PriceNew(content)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.read++
	if sample.data > 0 {
		s.samples = append(s.samples, sample)
	}
	return nil
}

// noteBlock records a block, and reports whether it was seen before.
func (s *survey) noteBlock(hash uint64) (seen bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, seen = s.repeated[hash]
	s.repeated[hash] = seen
	return seen
}

// clearBlocks zeroes the blocks of content that are duplicates, and reports whether there were any.
func (s *survey) clearBlocks(content []byte, isDuplicate func(hash uint64) bool) (cleared bool) {
	for block := range slices.Chunk(content, leaf.BlockSize) {
		if !leaf.IsZero(block) && isDuplicate(maphash.Bytes(s.seed, block)) {
			clear(block)
			cleared = true
		}
	}
	return cleared
}

// priceOf returns the part of the survey's total price that stands for content. Duplicates count as
// in that total: only if the survey has found them. priceOf overwrites content.
func (s *survey) priceOf(content []byte) (price int64) {
	seen := map[uint64]bool{}
	s.clearBlocks(content, func(hash uint64) bool {
		duplicate := seen[hash]
		seen[hash] = s.repeated[hash]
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
	var sum int64
	for _, sample := range s.samples {
		sum += quantity(sample)
	}
	return int64(float64(sum) * float64(s.cells.count) / float64(max(s.read, 1)))
}

// samplesMin is the number of random samples with data that give a quarter as the margin of error,
// at two standard deviations.
const samplesMin = 64

// rough reports whether the survey has found too little data for a reliable total.
func (s *survey) rough() bool { return s.read < s.cells.count && len(s.samples) < samplesMin }
