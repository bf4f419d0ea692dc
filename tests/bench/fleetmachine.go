package main

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

const (
	fleetDiskBytes   = 10 << 30
	fleetUsedChunks  = 64 // chunks of a disk that are ever written
	fleetRoundBlocks = 16 // blocks that change before a busy round
	fleetBusyRounds  = 4  // one round in so many finds changes
)

// fleetMachine is a protect.Source with one sparse disk. The content of a block follows from its
// version, so it takes almost no memory.
type fleetMachine struct {
	name     string
	number   uint64
	rng      *rand.Rand
	versions map[int64][protect.LeavesPerChunk]uint32 // of the blocks of each written chunk, by its offset
	changed  map[int64]bool                           // chunks written since the last sealed round
	still    func() bool                              // reports that the machine has stopped writing
}

func newFleetMachine(number int, still func() bool) *fleetMachine {
	return &fleetMachine{
		name:     fmt.Sprint("m", number),
		number:   uint64(number),
		rng:      rand.New(rand.NewPCG(uint64(number), 0)),
		versions: map[int64][protect.LeavesPerChunk]uint32{},
		changed:  map[int64]bool{},
		still:    still,
	}
}

// Describe implements protect.Source.
func (m *fleetMachine) Describe(context.Context) (protect.Machine, error) {
	return protect.Machine{
		Identity: m.name,
		Disks: []api.SourceDisk{{
			Name:      "a",
			Size:      fleetDiskBytes,
			BlockSize: 512,
		}},
	}, nil
}

// Copy implements protect.Source.
func (m *fleetMachine) Copy(ctx context.Context, r *protect.Round) (protect.Result, error) {
	d, result := r.Disks[0], protect.Result{Moment: time.Now()}
	if len(m.versions) == 0 || !m.still() && m.rng.IntN(fleetBusyRounds) == 0 {
		m.write()
	}
	if d.Since == "" {
		return result, d.Compare(ctx, m, "")
	}
	if result.Skipped = r.MaySkip && len(m.changed) == 0; result.Skipped {
		return result, nil
	}

	for _, lost := range d.Lost {
		for off := lost.Off; off < lost.End(); off += protect.ChunkBytes {
			m.changed[off] = true
		}
	}

	if err := d.Send(ctx, m, chunkRanges(slices.Sorted(maps.Keys(m.changed)))); err != nil {
		return result, err
	}
	return result, d.Check(ctx, m, d.Size, nil)
}

// Sealed implements protect.Source.
func (m *fleetMachine) Sealed(context.Context, string) error {
	clear(m.changed)
	return nil
}

// Remove implements protect.Source.
func (m *fleetMachine) Remove(context.Context) error { return nil }

func (m *fleetMachine) write() {
	for range fleetRoundBlocks {
		off := m.rng.Int64N(fleetUsedChunks) * (fleetDiskBytes / fleetUsedChunks)
		versions := m.versions[off]
		versions[m.rng.IntN(len(versions))]++
		m.versions[off], m.changed[off] = versions, true
	}
}

// ReadAt reads whole chunks. A block that was written holds random hexadecimal digits.
func (m *fleetMachine) ReadAt(p []byte, off int64) (int, error) {
	clear(p)

	for at := 0; at < len(p); at += protect.ChunkBytes {
		for i, version := range m.versions[off+int64(at)] {
			if version == 0 {
				continue
			}
			start := at + i*leaf.BlockSize
			rng := rand.NewPCG(m.number<<32|uint64(version), uint64(off)+uint64(start))
			for block := p[start:start]; len(block) < leaf.BlockSize; {
				block = fmt.Appendf(block, "%016x", rng.Uint64())
			}
		}
	}

	return len(p), nil
}

// Data implements protect.Holes.
func (m *fleetMachine) Data(_ context.Context, off, n int64) ([]target.Range, error) {
	return chunkRanges(slices.DeleteFunc(slices.Sorted(maps.Keys(m.versions)), func(at int64) bool { return at < off || at >= off+n })), nil
}

func chunkRanges(offsets []int64) (ranges []target.Range) {
	for _, off := range offsets {
		ranges = append(ranges, target.Range{Off: off, Len: protect.ChunkBytes})
	}
	return ranges
}

// compare checks the written chunks against a standby disk. The machine's protector must have
// ended.
func (m *fleetMachine) compare(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // read only

	want, got := make([]byte, protect.ChunkBytes), make([]byte, protect.ChunkBytes)
	for off := range m.versions {
		if _, err := f.ReadAt(got, off); err != nil {
			return err
		}
		if _, _ = m.ReadAt(want, off); !bytes.Equal(got, want) {
			return fmt.Errorf("%s differs from machine %s at %d", path, m.name, off)
		}
	}

	return nil
}
