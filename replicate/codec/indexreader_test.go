package codec

import (
	"bytes"
	"encoding/binary"
	"errors"
	"flag"
	"math/rand/v2"
	"os"
	"reflect"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/crc32c"
)

var writeFixtures = flag.Bool("write-fixtures", false, "write the missing files in testdata")

// fixture returns a file of testdata. With -write-fixtures, it creates a missing file with the
// given content.
func fixture(t testing.TB, name string, content func() []byte) []byte {
	t.Helper()
	b, err := os.ReadFile("testdata/" + name)
	if os.IsNotExist(err) && *writeFixtures {
		b = content()
		err = os.WriteFile("testdata/"+name, b, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	return b
}

const indexedBytes = 64 << 10 // size of the file in indexedVolume

var savedAt = ident.Point{End: 5, Digest: ident.Digest{5}}

// indexedVolume returns a volume with one file of random bytes, and an encoder that has indexed it.
func indexedVolume(t testing.TB) (*Encoder, []VolumeChange) {
	old := make([]byte, 4<<20)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(old[3<<20:][:indexedBytes]) // never fails
	volumes := []VolumeChange{{Volume: volumeID(1), Size: int64(len(old)), Old: memView(old), New: memView(old)}}
	e := NewEncoder(Options{WarmBytes: -1})
	if err := e.Prepare(t.Context(), volumes); err != nil {
		t.Fatal(err)
	}
	return e, volumes
}

// savedIndex returns the index file of e. It calls between after each record.
func savedIndex(t testing.TB, e *Encoder, between func()) (file []byte) {
	t.Helper()
	w := e.SaveIndex(savedAt)
	for more := true; more; between() {
		var err error
		if file, more, err = w.Next(file); err != nil {
			t.Fatal(err)
		}
	}
	w.Saved()
	return file
}

// copyCost returns the bytes that e sends for an unaligned copy of the file of indexedVolume.
func copyCost(t testing.TB, e *Encoder, volumes []VolumeChange) (wire int) {
	t.Helper()
	c := volumes[0]
	now := bytes.Clone(c.Old.(memView))
	copy(now[777:], now[3<<20:][:indexedBytes])
	c.New, c.Extents = memView(now), []Extent{{Off: 777, Len: indexedBytes}}
	_, packs := encodeAll(t, e, []VolumeChange{c})
	for _, p := range packs {
		wire += len(p)
	}
	return wire
}

// A loaded index equals the saved one. It needs a scan only if epochs were committed after it was
// saved.
func TestIndexFile(t *testing.T) {
	e, volumes := indexedVolume(t)
	file := savedIndex(t, e, func() {})
	if all, unsaved := e.IndexEntries(); all != indexedBytes/minSubBlock || unsaved != 0 {
		t.Errorf("%d entries, of which %d are not saved", all, unsaved)
	}

	for _, point := range []ident.Point{savedAt, {End: 6, Digest: ident.Digest{6}}} {
		loaded := NewEncoder(Options{WarmBytes: -1})
		current, err := loaded.LoadIndex(bytes.NewReader(file), volumes, point)
		if err != nil {
			t.Fatal(err)
		}
		if scans := loaded.Scan(volumes, 1) != nil; current != (point == savedAt) || scans {
			t.Errorf("at point %d: current is %v, a scan is needed: %v", point.End, current, scans)
		}
		if !reflect.DeepEqual(loaded.index.table, e.index.table) || !reflect.DeepEqual(loaded.index.first, e.index.first) {
			t.Errorf("at point %d: the loaded index differs", point.End)
		}
		if wire := copyCost(t, loaded, volumes); wire > 200 {
			t.Errorf("at point %d: a copy takes %d bytes", point.End, wire)
		}
	}
}

// If this test fails after a change to the peaks, the fingerprint or the table, raise indexVersion
// and add a fixture.
func TestIndexFileVersionOne(t *testing.T) {
	e, volumes := indexedVolume(t)
	file := fixture(t, "index-1", func() []byte { return savedIndex(t, e, func() {}) })
	loaded := NewEncoder(Options{WarmBytes: -1})
	if _, err := loaded.LoadIndex(bytes.NewReader(file), volumes, savedAt); err != nil {
		t.Fatal(err)
	}
	if wire := copyCost(t, loaded, volumes); wire > 200 {
		t.Errorf("a copy takes %d bytes", wire)
	}
}

// The table grows and gets new slots between the records of one file.
func TestIndexChangesWhileSaved(t *testing.T) {
	e, volumes := indexedVolume(t)
	n := uint64(0)
	file := savedIndex(t, e, func() {
		n++
		e.index.learn(peaks{volumeID(byte(n % 3)), int64(n%20) * slotBytes, minSubBlock, []uint64{n << 20, n<<20 + 1, n<<20 + 2}})
	})

	if _, unsaved := e.IndexEntries(); unsaved != int64(3*n) {
		t.Errorf("%d entries count as not saved, want %d", unsaved, 3*n)
	}

	loaded := NewEncoder(Options{WarmBytes: -1})
	if _, err := loaded.LoadIndex(bytes.NewReader(file), volumes, savedAt); err != nil {
		t.Fatal(err)
	}
	if wire := copyCost(t, loaded, volumes); wire > 200 {
		t.Errorf("a copy takes %d bytes", wire)
	}

	w := e.SaveIndex(savedAt)
	e.DropIndex()
	if _, _, err := w.Next(nil); !errors.Is(err, ErrIndexReplaced) {
		t.Errorf("saving a dropped index: %v", err)
	}
}

func TestIndexFileIsRefused(t *testing.T) {
	e, volumes := indexedVolume(t)
	e.index.table.reach(6)

	file := savedIndex(t, e, func() {})
	refused := func(name string, file []byte, opt Options, size int64, want ...error) {
		t.Helper()
		loaded := NewEncoder(opt)
		_, err := loaded.LoadIndex(bytes.NewReader(file), []VolumeChange{{Size: size}}, savedAt)
		if !errors.Is(err, want[0]) && !errors.Is(err, want[len(want)-1]) || !loaded.WantsIndex() {
			t.Errorf("%s: error is %v, want %v and no index", name, err, want)
		}
	}

	size := volumes[0].Size
	refused("less memory", file, Options{IndexBytes: 128 << 10}, size, ErrIndexUnfit)
	refused("larger volumes", file, Options{}, 1<<40, ErrIndexUnfit)
	later := bytes.Clone(file)
	later[indexRecordHead+len(indexMagic)]++
	refused("a later version", withChecksums(later), Options{}, size, ErrIndexUnfit)

	for at := 0; at < len(file); at += 1 + at/16 {
		refused("truncated", file[:at], Options{}, size, ErrIndexDamaged)
		flipped := bytes.Clone(file)
		flipped[len(file)-1-at] ^= 1 << (at % 8)
		refused("a flipped bit", flipped, Options{}, size, ErrIndexDamaged, ErrIndexUnfit)
	}
}

// withChecksums corrects the checksums of the records in file.
func withChecksums(file []byte) []byte {
	for b := file; len(b) >= indexRecordHead; {
		n := min(int(binary.LittleEndian.Uint32(b)), len(b)-indexRecordHead)
		binary.LittleEndian.PutUint32(b[4:], crc32c.Sum(b[indexRecordHead:][:n]))
		b = b[indexRecordHead+n:]
	}
	return file
}

// FuzzLoadIndex loads arbitrary records. An index that is accepted must be safe to look up and to
// extend.
func FuzzLoadIndex(f *testing.F) {
	e, volumes := indexedVolume(f)
	f.Add(savedIndex(f, e, func() {}))

	f.Fuzz(func(t *testing.T, file []byte) {
		const limit = 256 << 10
		e := NewEncoder(Options{IndexBytes: limit})
		if _, err := e.LoadIndex(bytes.NewReader(withChecksums(bytes.Clone(file))), volumes, savedAt); err != nil {
			if !errors.Is(err, ErrIndexDamaged) && !errors.Is(err, ErrIndexUnfit) {
				t.Fatal(err)
			}
			return
		}

		for n := range int64(100) {
			e.index.learn(peaks{volumeID(2), n * slotBytes, minSubBlock, []uint64{uint64(n + 1)}})
		}

		e.Scan(volumes, 1)
		for _, p := range e.index.table.parts {
			for _, entry := range p.entries {
				if entry != 0 {
					e.index.address(entry & (1<<(leastReach+p.bits) - 1))
				}
			}
		}

		if n := e.IndexMemory(); n > limit*9/8 {
			t.Fatalf("an index of %d bytes", n)
		}
	})
}
