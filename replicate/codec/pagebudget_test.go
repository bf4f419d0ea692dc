package codec

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
)

// fillRows fills p with table rows that differ in a few fields.
func fillRows(p []byte, rnd *rand.Rand) {
	cities := []string{"Amsterdam", "Buenos Aires", "Copenhagen", "Dar es Salaam"}
	for len(p) > 0 {
		p = p[copy(p, fmt.Sprintf("%08d|customer-%05d|%-24s|order received and awaiting payment|%07d|2026-01-%02d\n", rnd.IntN(1e8),
			rnd.IntN(1e5), cities[rnd.IntN(len(cities))], rnd.IntN(1e7), 1+rnd.IntN(28))):]
	}
}

// encodeScattered lets change rewrite every fourth block of a table, encodes that and checks the
// result. It returns the reads of old content and the bytes on the link for each changed block.
func encodeScattered(t *testing.T, pressure Pressure, change func(block, old []byte, rnd *rand.Rand)) (reads, wire int) {
	t.Helper()
	const blocks = 512
	rnd, v := rand.New(rand.NewPCG(1, 2)), volumeID(1)
	old := make([]byte, 4*blocks*blockSize)
	fillRows(old, rnd)

	now := bytes.Clone(old)
	var counter atomic.Int64
	c := VolumeChange{
		Volume: v,
		Size:   int64(len(now)),
		Old:    countedReads{old, int64(len(old)), &counter},
		New:    memView(now),
	}

	for at := 0; at < len(now); at += 4 * blockSize {
		change(now[at:][:blockSize], old, rnd)
		c.Extents = append(c.Extents, Extent{Off: int64(at), Len: blockSize})
	}

	e := NewEncoder(Options{Sensitivity: Balanced})
	if err := e.Warm(t.Context(), []VolumeChange{c}, c.Size); err != nil {
		t.Fatal(err)
	}

	counter.Store(0)
	e.uncached = true
	e.SetEffort(Effort{Pressure: pressure})

	_, packs := encodeAll(t, e, []VolumeChange{c})
	if got := apply(t, packs, map[ident.VolumeID][]byte{v: old}, map[ident.VolumeID]int64{v: c.Size}); !bytes.Equal(got[v], now) {
		t.Fatalf("the result differs at %d", matchForward(got[v], now))
	}

	for _, p := range packs {
		wire += len(p)
	}

	return int(counter.Load()) / blocks, wire / blocks
}

func TestScatteredRowsAreNotSearchedInFull(t *testing.T) {
	newRows := func(block, _ []byte, rnd *rand.Rand) { fillRows(block, rnd) }
	reads, wire := encodeScattered(t, 0, newRows)
	allReads, leastWire := encodeScattered(t, BusyLink, newRows)
	t.Logf("for each block: %d reads and %d bytes; on a slow link %d reads and %d bytes", reads, wire, allReads, leastWire)
	if reads > 12 || allReads < 3*reads || wire > leastWire*11/10 {
		t.Error("want at most 12 reads, a third of those on a slow link, for at most 10 % more bytes")
	}
}

func TestScatteredMovedRowsAreFound(t *testing.T) {
	for _, pressure := range []Pressure{0, MaxPressure} {
		_, wire := encodeScattered(t, pressure, func(block, old []byte, rnd *rand.Rand) {
			copy(block, old[rnd.IntN(len(old)-blockSize):])
		})
		if wire > 100 {
			t.Errorf("pressure %v: a block of moved rows takes %d bytes on the link, want at most 100", pressure, wire)
		}
	}
}
