package codec

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/engine"
)

const recordBytes = 200

// fillRecords fills p with digits, which compress to less than half but do not repeat.
func fillRecords(p []byte, rnd *rand.Rand) {
	for i := range p {
		p[i] = '0' + byte(rnd.IntN(10))
	}
}

// copyRecords fills page with neighbouring records of old in reverse order, as a database fills a
// page with the rows from its journal.
func copyRecords(page, old []byte, rnd *rand.Rand) {
	from := rnd.IntN(len(old) - len(page))
	for end := len(page); end > 0; end -= recordBytes {
		from += copy(page[max(0, end-recordBytes):end], old[from:])
	}
}

// journalOf returns an epoch that fills a journal of 1 MiB with large writes. appendEntry adds one
// entry to it, given a table of 4 MiB.
func journalOf(appendEntry func(journal, table []byte, rnd *rand.Rand) []byte) VolumeChange {
	const tableBytes, size = 4 << 20, 5 << 20
	rnd, old := rand.New(rand.NewPCG(3, 4)), make(memView, size)
	fillRecords(old[:tableBytes], rnd)

	now := bytes.Clone(old[:tableBytes])
	for len(now) < size {
		now = appendEntry(now, old[:tableBytes], rnd)
	}

	return VolumeChange{
		Volume: volumeID(1),
		Size:   size,
		Old:    old,
		New:    memView(now[:size]),
		Extents: []Extent{{
			Off: tableBytes,
			Len: size - tableBytes,
			Tag: classify.MakeTag(classify.LargeData, classify.Unknown, true),
		}},
	}
}

// appendEditedPage appends most of a page of the table, with an edit in each record.
func appendEditedPage(journal, table []byte, rnd *rand.Rand) []byte {
	start := len(journal)
	journal = append(journal, table[rnd.IntN(len(table)/8192)*8192:][:8000]...)
	for at := start; at < len(journal); at += recordBytes {
		journal[at] = 'x'
	}
	return journal
}

// The index of a large volume has two anchors in a page. The whole page must be found from either,
// under any pressure.
func TestJournalPagesAreFoundUnderPressure(t *testing.T) {
	c := journalOf(appendEditedPage)
	plain := len(appendZstd(nil, c.New.(memView)[c.Extents[0].Off:], engine.SqueezeNormal))
	e := NewEncoder(Options{})
	e.index = newIndexOf(maxSubBlock, c.Size, 16*c.Size)

	for _, pressure := range []Pressure{0, 0.25, 0.5, 0.75, MaxPressure} {
		e.SetEffort(Effort{Pressure: pressure, Steady: true})
		sent, _ := encodeChecked(t, e, c)
		t.Logf("pressure %.2f: %d bytes; zstd: %d", pressure, sent, plain)
		if sent > plain/8 {
			t.Error("want at most an eighth of zstd's bytes")
		}
	}
}

// Short copies are given up bit by bit, and only after the strong compressors.
func TestBytesRiseGraduallyWithThePressure(t *testing.T) {
	c := journalOf(func(journal, table []byte, rnd *rand.Rand) []byte {
		n := 100 + (len(journal)-len(table))/2048 // the later a copy, the more its read saves
		return append(journal, table[rnd.IntN(len(table)-n):][:n]...)
	})

	plain := len(appendZstd(nil, c.New.(memView)[c.Extents[0].Off:], engine.SqueezeNormal))
	e := steadyEncoder(t, c, 0)
	e.uncached = true

	before, allReads := encodeChecked(t, e, c)
	for step := range 10 {
		pressure := Pressure(step+1) / 10
		e.SetEffort(Effort{Pressure: pressure, Steady: true})
		sent, reads := encodeChecked(t, e, c)
		t.Logf("pressure %.1f: %d bytes and %d reads; zstd: %d", pressure, sent, reads, plain)

		switch {
		case sent > plain || sent > before+plain/3:
			t.Error("want fewer bytes than zstd, and no step of more than a third of those")
		case pressure <= limitSearches && reads != allReads:
			t.Errorf("want the full search, with %d reads", allReads)
		case pressure == MaxPressure && reads > allReads*3/4:
			t.Errorf("want at most three quarters of %d reads", allReads)
		}

		before = sent
	}
}

// The model chooses a weak compressor for a large epoch, which a steady stream has after a delay.
func TestSteadyStreamIsNeverWorseThanZstd(t *testing.T) {
	c := journalOf(func(journal, _ []byte, rnd *rand.Rand) []byte {
		entry := make([]byte, 1000)
		fillRows(entry, rnd)
		return append(journal, entry...)
	})
	plain := len(appendZstd(nil, c.New.(memView)[c.Extents[0].Off:], engine.SqueezeNormal))
	e := NewEncoder(Options{})
	e.SetEffort(Effort{Pressure: MaxPressure, Steady: true, BurstBytes: 1 << 30})
	if sent, _ := encodeChecked(t, e, c); sent > plain+200 { // the headers of a pack
		t.Errorf("%d bytes, and %d with zstd", sent, plain)
	}
}

// AtLeastZstd raises only a weak compressor for a long column, and yields to a hurried burst.
func TestAtLeastZstd(t *testing.T) {
	for _, c := range []struct {
		effort      Effort
		bytes       int
		model, want engine.Squeeze
	}{
		{Effort{}, longColumn, engine.SqueezeS2, engine.SqueezeS2},
		{Effort{AtLeastZstd: true}, longColumn, engine.SqueezeS2, engine.SqueezeNormal},
		{Effort{AtLeastZstd: true}, longColumn, engine.SqueezeMost, engine.SqueezeMost},
		{Effort{AtLeastZstd: true}, longColumn - 1, engine.SqueezeS2, engine.SqueezeS2},
		{Effort{AtLeastZstd: true, Pressure: MaxPressure}, longColumn, engine.SqueezeS2, engine.SqueezeS2},
	} {
		if got := c.effort.squeeze(c.model, c.bytes, true); got != c.want {
			t.Errorf("%+v turns %v into %v for %d bytes, want %v", c.effort, c.model, got, c.bytes, c.want)
		}
	}
}
