package logwrites

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"testing"
)

// record builds a write log from entries. Each entry's data is filled with its number.
func record(sector int, entries ...Entry) []byte {
	b := make([]byte, sector)
	binary.LittleEndian.PutUint64(b, magic)
	binary.LittleEndian.PutUint64(b[8:], version)
	binary.LittleEndian.PutUint64(b[16:], uint64(len(entries)))
	binary.LittleEndian.PutUint32(b[24:], uint32(sector))

	for i, e := range entries {
		head := make([]byte, sector)
		binary.LittleEndian.PutUint64(head, uint64(e.Off)/uint64(sector))
		binary.LittleEndian.PutUint64(head[8:], uint64(e.Len)/uint64(sector))
		binary.LittleEndian.PutUint64(head[16:], uint64(e.Flags))
		binary.LittleEndian.PutUint64(head[24:], uint64(len(e.Mark)))
		copy(head[headerBytes:], e.Mark)
		b = append(b, head...)
		if !e.Is(Discard | Mark) {
			b = append(b, bytes.Repeat([]byte{byte(1 + i)}, int(e.Len))...)
		}
	}

	return b
}

// disk is a device in memory.
type disk []byte

func (d disk) WriteAt(p []byte, off int64) (int, error) { return copy(d[off:], p), nil }

var course = []Entry{
	0: {Off: 0, Len: 1024},
	1: {Off: 512, Len: 512},
	2: {Flags: Flush},
	3: {Flags: Mark, Mark: "17"},
	4: {Off: 2048, Len: 1024},
	5: {Off: 0, Len: 512, Flags: FUA | Metadata},
	6: {Off: 512, Len: 512, Flags: Discard},
	7: {Flags: Flush},
	8: {Off: 3072, Len: 512},
}

func open(t *testing.T, b []byte) *Log {
	t.Helper()
	l, err := Open(bytes.NewReader(b))
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestApply(t *testing.T) {
	l := open(t, record(512, course...))
	if l.Entries[3].Mark != "17" || len(l.Entries) != len(course) {
		t.Fatalf("entries %+v", l.Entries)
	}

	d := make(disk, 4096)
	if err := l.Apply(d, 0, len(course)); err != nil {
		t.Fatal(err)
	}

	for sector, want := range []byte{6, 0, 0, 0, 5, 5, 9, 0} {
		if !bytes.Equal(d[sector*512:][:512], bytes.Repeat([]byte{want}, 512)) {
			t.Errorf("sector %d begins with %d, want %d", sector, d[sector*512], want)
		}
	}
}

func TestStableAt(t *testing.T) {
	l := open(t, record(512, course...))
	for at, want := range []int{0, 0, 0, 3, 3, 3, 3, 3, 8, 8} {
		if got := l.StableAt(at); got != want {
			t.Errorf("of %d entries %d are stable, want %d", at, got, want)
		}
	}
}

// Each unflushed write is present, torn or missing. A FUA write is always present.
func TestTail(t *testing.T) {
	l := open(t, record(512, course...))
	rng := rand.New(rand.NewPCG(1, 1))
	seen := make(map[[2]byte]bool)
	discarded := make(map[byte]bool)
	for range 200 {
		d := make(disk, 4096)
		if err := l.Apply(d, 0, l.StableAt(7)); err != nil {
			t.Fatal(err)
		}
		if err := l.Tail(d, 7, rng); err != nil {
			t.Fatal(err)
		}
		if d[0] != 6 {
			t.Fatalf("a write with FUA is lost: %d", d[0])
		}
		seen[[2]byte{d[2048], d[2560]}], discarded[d[512]] = true, true
	}

	if len(seen) != 4 || len(discarded) != 2 {
		t.Errorf("outcomes of a write of two sectors %v, of a discard %v", seen, discarded)
	}
}

func TestOpenRefuses(t *testing.T) {
	good := record(512, course...)
	for name, change := range map[string]func(b []byte) []byte{
		"magic":    func(b []byte) []byte { b[0]++; return b },
		"version":  func(b []byte) []byte { b[8]++; return b },
		"sector":   func(b []byte) []byte { b[24]++; return b },
		"count":    func(b []byte) []byte { binary.LittleEndian.PutUint64(b[16:], 1<<60); return b },
		"length":   func(b []byte) []byte { binary.LittleEndian.PutUint64(b[512+8:], 1<<60); return b },
		"mark":     func(b []byte) []byte { binary.LittleEndian.PutUint64(b[512+24:], 481); return b },
		"cut off":  func(b []byte) []byte { return b[:len(b)-1024] },
		"no heads": func(b []byte) []byte { return b[:600] },
	} {
		if _, err := Open(bytes.NewReader(change(bytes.Clone(good)))); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}

	if _, err := Open(bytes.NewReader(make([]byte, 512))); !errors.Is(err, ErrFormat) {
		t.Errorf("zeroes: %v", err)
	}
}

func FuzzOpen(f *testing.F) {
	f.Add(record(512, course...))
	f.Add(record(4096, Entry{Len: 4096}, Entry{Flags: Mark, Mark: "begin"}))

	f.Fuzz(func(t *testing.T, b []byte) {
		l, err := Open(bytes.NewReader(b))
		if err != nil {
			return
		}
		for i := range l.Entries {
			if e := &l.Entries[i]; e.Off < 0 || e.Len < 0 || len(e.Mark) > len(b) {
				t.Fatalf("entry %d: %+v", i, e)
			}
			_ = l.StableAt(i)
		}
	})
}
