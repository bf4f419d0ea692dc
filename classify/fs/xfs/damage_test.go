package xfs

import (
	"encoding/binary"
	"strings"
	"testing"
)

func intentItem(kind uint16, id uint64) [][]byte {
	h := make([]byte, 16)
	binary.LittleEndian.PutUint16(h, kind)
	binary.LittleEndian.PutUint16(h[2:], 1)
	binary.LittleEndian.PutUint64(h[8:], id)
	return [][]byte{h}
}

// TestIncompleteReplayIsReported distinguishes the logs that a crash leaves from those with changes
// that replay cannot apply.
func TestIncompleteReplayIsReported(t *testing.T) {
	const block = 40 * 8
	good := func(r *ring, n int) {
		for range n {
			r.add(transactionOf(bufferItem(block, 0, 1)))
		}
	}

	flip := func(r *ring) { r.m[testLog*4096+r.at*logSector-1] ^= 1 } // in the latest record
	for name, c := range map[string]struct {
		write func(*ring)
		want  string
	}{
		"intact":                       {func(r *ring) { good(r, 20) }, ""},
		"torn among the last records":  {func(r *ring) { good(r, 2); flip(r); good(r, inFlight-1) }, ""},
		"torn before the last records": {func(r *ring) { good(r, 2); flip(r); good(r, inFlight) }, "damaged"},
		"no valid record":              {func(r *ring) { good(r, 1); flip(r) }, "damaged"},
		"missing operation": {func(r *ring) {
			b, n := transactionOf(bufferItem(block, 0, 1))
			r.add(b, n+1)
		}, "damaged"},
		"invalid item":          {func(r *ring) { r.add(transactionOf([][]byte{{1, 2}})) }, "damaged"},
		"missing region":        {func(r *ring) { r.add(transactionOf(bufferItem(block, 0, 1)[:1])) }, "damaged"},
		"outside of the device": {func(r *ring) { r.add(transactionOf(bufferItem(testBlocks*8, 0, 1))) }, "damaged"},
		"adjacent regions":      {func(r *ring) { r.add(transactionOf(bufferItem(block, 0, 1, 2, 3))) }, ""},
		"unfinished remap":      {func(r *ring) { r.add(transactionOf(intentItem(itemRemap, 9))) }, "unfinished"},
		"finished remap": {func(r *ring) {
			r.add(transactionOf(intentItem(itemRemap, 9)))
			r.add(transactionOf(intentItem(itemRemapDone, 9)))
		}, ""},
	} {
		m := small()
		c.write(&ring{m: m, cycle: 1, tail: lsnAt(1, 0)})
		f, err := Open(m, int64(len(m)))
		if err != nil {
			t.Fatal(err)
		}
		if _, got, err := f.Replayed(); err != nil || !strings.Contains(got.Cut, c.want) || c.want == "" && got.Cut != "" {
			t.Errorf("%s: the replay is incomplete because %q, want %q; %v", name, got.Cut, c.want, err)
		}
	}
}
