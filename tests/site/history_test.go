package site

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"testing"
)

// cellBytes is the size of each write. It is less than the granularity of QEMU's bitmaps.
const cellBytes = 32 << 10

// cells is the content of a disk. Each element is the value of all bytes of one cell.
type cells []byte

func (c cells) bytes() (data []byte) {
	for _, value := range c {
		data = append(data, bytes.Repeat([]byte{value}, cellBytes)...)
	}
	return data
}

// cellsOf fails for data that no writes of whole cells can have produced.
func cellsOf(data []byte) (c cells, err error) {
	for cell := range slices.Chunk(data, cellBytes) {
		if bytes.Count(cell, cell[:1]) != cellBytes {
			return nil, fmt.Errorf("the guest never wrote the data at offset %d, which begins with %.16q", len(c)*cellBytes, cell)
		}
		c = append(c, cell[0])
	}
	return c, nil
}

// state is the content of the protected disks at one moment, by name. It is never modified.
type state map[string]cells

// with returns the state in which a disk has other content, or is absent if that is nil.
func (s state) with(disk string, content cells) state {
	next := maps.Clone(s)
	if next[disk] = content; content == nil {
		delete(next, disk)
	}
	return next
}

func (s state) written(disk string, cell int, value byte) state {
	content := slices.Clone(s[disk])
	content[cell] = value
	return s.with(disk, content)
}

// distance counts the cells in which a point differs. A point may have further volumes, because it
// keeps those of removed disks.
func (s state) distance(point state) (n int) {
	for disk, want := range s {
		got := point[disk]
		for i := range max(len(want), len(got)) {
			if i >= min(len(want), len(got)) || want[i] != got[i] {
				n++
			}
		}
	}
	return n
}

// history lists the states that the disks have had, oldest first.
type history []state

func (h history) last() state { return h[len(h)-1] }

// find returns the index of the first state, from an index on, that a point equals.
func (h history) find(point state, from int) (int, error) {
	if i := slices.IndexFunc(h[from:], func(s state) bool { return s.distance(point) == 0 }); i >= 0 {
		return from + i, nil
	}

	closest := 0
	for i, s := range h {
		if s.distance(point) <= h[closest].distance(point) {
			closest = i
		}
	}

	text := fmt.Sprintf("it equals none of the states %d to %d, and differs from state %d in %d cells", from, len(h)-1, closest, h[closest].distance(point))
	for disk, want := range h[closest] {
		text += fmt.Sprintf("\n%s of the state: %x\n%[1]s of the point: %[3]x", disk, want, point[disk])
	}

	return 0, fmt.Errorf("%s", text)
}

// checkRemoved covers the volumes of removed disks, which find ignores. Each must have a content
// that its disk once had. It may have grown, if the copy of a larger successor was interrupted.
func (h history) checkRemoved(point state) error {
	for disk, got := range point {
		had := func(s state) bool {
			rest, found := bytes.CutPrefix(got, s[disk])
			return s[disk] != nil && found && len(bytes.Trim(rest, "\x00")) == 0
		}
		if !slices.ContainsFunc(h, had) {
			return fmt.Errorf("disk %s never had the content %x", disk, got)
		}
	}
	return nil
}

func TestHistoryRejectsWrongPoints(t *testing.T) {
	h := history{{"a": {0, 0}, "b": {0}}, {"a": {1, 0}, "b": {0}}, {"a": {1, 2}, "b": {0}}, {"a": {1, 2}, "b": {3}}}
	if i, err := h.find(h[2], 1); i != 2 || err != nil {
		t.Errorf("state 2 was found at %d: %v", i, err)
	}

	for fault, point := range map[string]state{
		"an outdated state":    h[0],
		"a lost write":         {"a": {0, 2}, "b": {0}},
		"disks of two moments": {"a": {1, 0}, "b": {3}},
		"a missing disk":       {"a": {1, 2}},
		"a wrong size":         {"a": {1, 2, 0}, "b": {3}},
	} {
		if _, err := h.find(point, 1); err == nil {
			t.Errorf("a point with %s was accepted", fault)
		}
	}
}
