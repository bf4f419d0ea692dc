package codec

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// pagesOf fills pages with rows from their end, as SQLite and PostgreSQL do.
func pagesOf(rows [][]byte) (b []byte) {
	for len(rows) > 0 {
		page := make([]byte, blockSize)
		for at := blockSize; len(rows) > 0 && len(rows[0]) < at; rows = rows[1:] {
			at -= len(rows[0])
			copy(page[at:], rows[0])
		}
		b = append(b, page...)
	}
	return b
}

// TestMovedRows rewrites a table without every other row. Each remaining row costs one token.
func TestMovedRows(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	var rows, left [][]byte
	for i := range 8000 {
		row := make([]byte, 40+rnd.IntN(60))
		fill(rnd, row)
		if rows = append(rows, row); i%2 == 0 {
			left = append(left, row)
		}
	}

	for name, block := range map[string]int{"over itself": 0, "elsewhere": 160} {
		t.Run(name, func(t *testing.T) {
			v := newNightVolume(t, pagesOf(rows), 1<<20)
			v.write(block, pagesOf(left))
			v.commit(0, 4*len(left))
		})
	}

	t.Run("half cannot be read", func(t *testing.T) {
		v := newNightVolume(t, slices.Concat(make([]byte, 100*blockSize), pagesOf(rows)), 1<<20)
		v.write(0, pagesOf(left))
		changes := v.changes()
		changes[0].Old = &readCounter{View: changes[0].Old, fails: 193 * blockSize}
		encodeAll(t, v.enc, changes)
	})
}

// TestLinesAreNoRows appends log lines that resemble earlier ones. Copying their parts would cost
// more than it saves.
func TestLinesAreNoRows(t *testing.T) {
	rnd := rand.New(rand.NewPCG(2, 2))
	var days [2][]byte
	for i := range 2000 {
		days[i%2] = fmt.Appendf(days[i%2], "%d - - [22/Nov/2026:00:%02d:%02d +0000] GET /%d HTTP/1.1 200 %d\n", rnd.IntN(200), i/240, i/4%60, rnd.IntN(90000), rnd.IntN(30000))
	}
	r := new(rowFinder)
	r.start(func(int) View { return memView(days[0]) })
	got := r.cover(&window{new: days[1]}, 0, len(days[1]), []match{{n: minNew, op: opNear}}, Effort{Steady: true})
	if len(r.found) < 100 || len(got) != 1 {
		t.Errorf("%d copies were found and %d taken", len(r.found), len(got)-1)
	}
}
