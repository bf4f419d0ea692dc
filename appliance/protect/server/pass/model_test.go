package pass

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/appliance/protect/server/marks"
	"github.com/weirstor/weir/intercept/leaf"
)

// The model's disks consist of cells. A cell holds the number of the last write to it in its first
// bytes, and zeroes otherwise.
const cellBytes = marks.ChunkBytes / 4

// Each disk is small enough to be compared in one piece, so that a seed determines the order of all
// events. The first one ends with a short chunk.
var modelCells = []int{33, 24}

// write is a write of the simulated server. Times are counts of the model's steps.
type write struct {
	number               uint64
	disk, first, n       int
	landed               []bool
	unlocated            bool
	issued, acknowledged int
}

// model simulates a server's disks, its kernel and its gateway. The server's writes advance
// whenever the Copier calls the model.
type model struct {
	mu      sync.Mutex
	rand    *rand.Rand
	faults  bool          // events are missed, and calls fail
	writers int           // the most writes in flight
	latency time.Duration // of a read
	hot     bool          // every read is overtaken by a write
	frozen  bool

	now      int
	disks    [][]uint64
	writes   []*write     // by number, from 1
	history  [][][]uint64 // the numbers of the writes to each cell
	inFlight []*write

	memory    []atomic.Uint64
	marks     *marks.Marks
	buffer    []byte
	missed    uint64
	unlocated bool
	kill      context.CancelFunc

	copies       [][]uint64
	since        []string
	checking     bool           // rounds are asked to check whole disks
	lost         [2][]api.Range // by disk, until the next seal
	rounds       int
	points       []point // the sealed rounds
	bytesRead    int
	bytesWritten int
}

func cloneDisks(disks [][]uint64) (out [][]uint64) {
	for _, d := range disks {
		out = append(out, slices.Clone(d))
	}
	return out
}

func newModel(seed uint64) *model {
	m := &model{
		rand:    rand.New(rand.NewPCG(seed, 0)),
		writers: 3,
		buffer:  make([]byte, 8*marks.ChunkBytes),
		writes:  []*write{{}},
		since:   make([]string, len(modelCells)),
	}

	for _, n := range modelCells {
		m.disks, m.history = append(m.disks, make([]uint64, n)), append(m.history, make([][]uint64, n))
	}

	m.copies = cloneDisks(m.disks)
	m.reboot()
	return m
}

// reboot lets the server write while nothing tracks it, and then starts the tracking again.
func (m *model) reboot() {
	layout := marks.NewLayout([]int64{int64(modelCells[0]) * cellBytes, int64(modelCells[1]) * cellBytes})
	for range 2 {
		if m.marks != nil {
			m.steps(20)
		}
		m.memory = make([]atomic.Uint64, layout.Words())
		m.marks = marks.Open(m.memory, layout)
	}
	m.marks.Invalidate(marks.Restarted)
}

func (m *model) fault(oneIn int) bool { return m.faults && m.rand.IntN(oneIn) == 0 }

func (m *model) mark(b marks.Bitmap, w *write) {
	first, _ := m.marks.Layout.Span(w.disk)
	for cell := w.first; cell < w.first+w.n; cell++ {
		b.Set(first + int64(cell)*cellBytes/marks.ChunkBytes)
	}
}

// issue starts a write, unless it overlaps one in flight.
func (m *model) issue(disk, first, n int) {
	if m.frozen || slices.ContainsFunc(m.inFlight, func(w *write) bool { return w.disk == disk && w.first < first+n && first < w.first+w.n }) {
		return
	}

	m.now++

	w := &write{
		number:       uint64(len(m.writes)),
		disk:         disk,
		first:        first,
		n:            n,
		landed:       make([]bool, n),
		unlocated:    m.fault(500),
		issued:       m.now,
		acknowledged: math.MaxInt,
	}

	m.writes, m.inFlight = append(m.writes, w), append(m.inFlight, w)
	for cell := first; cell < first+n; cell++ {
		m.history[disk][cell] = append(m.history[disk][cell], w.number)
	}

	if w.unlocated || m.fault(8) {
		m.missed++
	} else {
		m.mark(m.marks.Issued, w)
	}
}

// advance stores one more cell of a write in flight, or completes the write.
func (m *model) advance(i int) {
	m.now++
	w := m.inFlight[i]
	if k := m.rand.IntN(w.n); slices.Contains(w.landed, false) {
		for w.landed[k] {
			k = (k + 1) % w.n
		}
		w.landed[k], m.disks[w.disk][w.first+k] = true, w.number
		return
	}

	if w.unlocated {
		m.unlocated = true
	} else {
		m.mark(m.marks.Dirty, w)
	}

	w.acknowledged, m.inFlight = m.now, slices.Delete(m.inFlight, i, i+1)
}

func (m *model) steps(n int) {
	for range n {
		if i := m.rand.IntN(m.writers + 1); i < len(m.inFlight) {
			m.advance(i)
		} else if len(m.inFlight) < m.writers {
			disk, n := m.rand.IntN(len(m.disks)), 1+m.rand.IntN(2)
			m.issue(disk, m.rand.IntN(len(m.disks[disk])-n+1), n)
		}
	}
}

// settle completes the writes in flight.
func (m *model) settle() {
	for len(m.inFlight) > 0 {
		m.advance(0)
	}
}

// interleave lets the server run, and sometimes kills the agent.
func (m *model) interleave() {
	if m.rand.IntN(4) == 0 {
		m.steps(m.rand.IntN(8))
	}
	if m.fault(1500) {
		m.kill()
	}
}

func (m *model) MissedIssues() (uint64, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.interleave()
	defer m.interleave()
	return m.missed, nil
}

func (m *model) Audit() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.interleave()
	if m.unlocated {
		m.marks.Invalidate(marks.UnlocatedWrite)
		m.unlocated = false
	}
	m.interleave()
	return nil
}

type modelDisk struct {
	*model
	disk int
}

func (d modelDisk) ReadAt(p []byte, off int64) (int, error) {
	time.Sleep(d.latency)
	d.mu.Lock()
	defer d.mu.Unlock()

	if d.hot {
		d.issue(d.disk, int(off/cellBytes), 1)
		d.settle()
	}

	for at := 0; at < len(p); at += cellBytes {
		d.interleave()
		binary.LittleEndian.PutUint64(p[at:], d.disks[d.disk][(int(off)+at)/cellBytes])
	}

	d.bytesRead += len(p)
	return len(p), nil
}

// gateway is the part of the model that a round writes to.
type gateway struct {
	protect.Target // the Copier uses only the methods below
	m              *model
}

var errLink = errors.New("the link is down")

func (g gateway) store(at api.RoundDiskName, off, n int64, value func(at int64) uint64) error {
	g.m.mu.Lock()
	defer g.m.mu.Unlock()
	g.m.interleave()
	for i := int64(0); i < n; i += cellBytes {
		if g.m.fault(1000) {
			return errLink
		}
		g.m.copies[at.Disk[0]-'0'][(off+i)/cellBytes] = value(i)
	}
	g.m.bytesWritten += int(n)
	return nil
}

func (g gateway) WriteRound(_ context.Context, at api.RoundDiskName, p []byte, off int64) error {
	return g.store(at, off, int64(len(p)), func(at int64) uint64 { return binary.LittleEndian.Uint64(p[at:]) })
}

func (g gateway) ZeroRound(_ context.Context, at api.RoundDiskName, off, n int64) error {
	return g.store(at, off, n, func(int64) uint64 { return 0 })
}

func (g gateway) RoundHashes(_ context.Context, at api.RoundDiskName, off, n int64) (hashes []uint64, _ error) {
	disk, chunk := at.Disk[0]-'0', make([]byte, marks.ChunkBytes)
	if !at.Check {
		g.m.since[disk] = ""
	}
	for cells := range slices.Chunk(g.m.copies[disk][off/cellBytes:(off+n)/cellBytes], marks.ChunkBytes/cellBytes) {
		for i, v := range cells {
			binary.LittleEndian.PutUint64(chunk[i*cellBytes:], v)
		}
		hashes = append(hashes, protect.ChunkHash(leaf.Scheme{}, 0, chunk[:len(cells)*cellBytes]))
	}
	return hashes, nil
}

func (m *model) newCopier() *Copier {
	m.marks = marks.Open(m.memory, m.marks.Layout)
	return New(Options{Marks: m.marks, Tracker: m, Workers: 1, Logger: slog.New(slog.DiscardHandler)})
}

// copy runs a round up to its seal, with a buffer that is smaller than the disks.
func (m *model) copy(ctx context.Context, c *Copier) (id string, err error) {
	ctx, m.kill = context.WithCancel(ctx)
	defer m.kill()

	m.rounds++
	m.bytesRead, m.bytesWritten = 0, 0

	begun := api.Round{ID: fmt.Sprintf("%016x", m.rounds)}
	var disks []io.ReaderAt
	for i, d := range m.disks {
		begun.Disks = append(begun.Disks, api.RoundDisk{SourceDisk: api.SourceDisk{Name: fmt.Sprint(i), Size: int64(len(d)) * cellBytes}, Since: m.since[i]})
		begun.Checks = append(begun.Checks, api.RoundCheck{Lost: m.lost[i]})
		if m.checking && m.since[i] != "" {
			begun.Checks[i].Range.Len = begun.Disks[i].Size
		}
		disks = append(disks, modelDisk{m, i})
	}

	_, err = c.Copy(ctx, protect.NewRound(gateway{m: m}, "server", begun), disks, m.buffer)
	return begun.ID, err
}

// point is a sealed round.
type point struct {
	id     string
	copies [][]uint64
}

func (m *model) seal(id string) {
	m.points = append(m.points, point{id, cloneDisks(m.copies)})
	m.restore(0)
	clear(m.lost[:])
}

// restore returns the gateway to a sealed round. Age 0 is the newest.
func (m *model) restore(age int) {
	if i := len(m.points) - 1 - age; i >= 0 {
		m.points, m.copies = m.points[:i+1], cloneDisks(m.points[i].copies)
		m.since = slices.Repeat([]string{m.points[i].id}, len(m.since))
	}
}

// check returns an error unless the copies show a moment at or after began. At such a moment, every
// write that they hold had been issued, and no write that they lack had been acknowledged.
func (m *model) check(began int) error {
	newest, oldestLacking := &write{issued: began}, &write{acknowledged: math.MaxInt}
	for disk, cells := range m.copies {
		for cell, number := range cells {
			history := m.history[disk][cell]
			i, found := slices.BinarySearch(history, number)
			if found {
				i++
			} else if number != 0 {
				return fmt.Errorf("cell %d of disk %d holds write %d, which went elsewhere", cell, disk, number)
			}

			if w := m.writes[number]; w.issued > newest.issued {
				newest = w
			}
			if i < len(history) && m.writes[history[i]].acknowledged < oldestLacking.acknowledged {
				oldestLacking = m.writes[history[i]]
			}
		}
	}

	if oldestLacking.acknowledged <= newest.issued {
		return fmt.Errorf("the copy lacks write %+v, but is not older than %+v", *oldestLacking, *newest)
	}
	return nil
}
