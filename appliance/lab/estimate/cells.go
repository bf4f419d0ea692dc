package estimate

import (
	"math"
	"math/big"
	"sort"
	"time"

	"github.com/weirstor/weir/appliance/transfer/importer"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/target/ranges"
)

const (
	cellBytes     = pack.SlotBytes // the unit in which a node compresses, and in which an import leaves holes
	mapQueryBytes = 1 << 30        // length of the range in one Extents call
	sequenceBytes = 16 << 20       // so long that a seek adds little to its time
)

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
	runs   []cellRun
	byDisk [][]cellRun // the same runs
	count  int64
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

		var runs []cellRun
		for _, r := range cells {
			runs = append(runs, cellRun{place{disk, r.Off * cellBytes}, m.count})
			m.count += r.Len
		}
		m.runs = append(m.runs, runs...)
		m.byDisk = append(m.byDisk, runs)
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

// cellsAt returns the cells that the disks have at an offset, in ascending order.
func (m cellMap) cellsAt(off int64) (cells []int64) {
	for _, runs := range m.byDisk {
		i := sort.Search(len(runs), func(i int) bool { return runs[i].off > off }) - 1
		if i < 0 {
			continue
		}
		if cell := runs[i].first + (off-runs[i].off)/cellBytes; cell < m.endOfRun(runs[i].first) {
			cells = append(cells, cell)
		}
	}
	return cells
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
