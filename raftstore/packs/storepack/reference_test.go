package storepack

import (
	"bytes"
	"encoding/hex"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/target/errkind"
)

// The fixtures follow docs/dev/formats/store.md, and must never change.
const (
	headFixture      = "01 00000000 0900000000000000 02 05 0300 0000 01 0080 0000 02 0b00000000000000 02 0c00000000000000 02 0b00000000000000"
	referenceFixture = headFixture + "07 10 e807 ac02 03 04 03"
	catalogueFixture = "02 01000000000000000000000000000000 09000000000000000000000000000000 01 02000000000000000000000000000000 00" +
		headFixture + "8780808008 10 e807 ac02 03 04 03"
)

func unhex(tb testing.TB, s string) []byte {
	b, err := hex.DecodeString(strings.ReplaceAll(s, " ", ""))
	if err != nil {
		tb.Fatal(err)
	}
	return b
}

// fixtureReferences returns the content of the fixtures.
func fixtureReferences(no uint32) (l References) {
	ref := Ref{Pack: no, At: 16, Len: 1000}
	l.Add(Address{Point: 9, Slot: 5}, BlockHead{Class: 2, Leaf: 11}, ref, 3, 100)
	l.Add(Address{Point: 9, Slot: 5, Index: 1}, BlockHead{Class: 2, Leaf: 12}, ref, 4, 100)
	l.Add(Address{Point: 9, Slot: 6, Index: 15}, BlockHead{Class: 2, Leaf: 11}, ref, 3, 100)
	return l
}

func TestReferenceFixtures(t *testing.T) {
	file, want := pack.AppendFrame(nil, 8, unhex(t, referenceFixture)), fixtureReferences(7)
	if got, _, err := decodeReferences(7, file); err != nil || !reflect.DeepEqual(got.References, want) || !bytes.Equal(want.encode(), file) {
		t.Errorf("reference file: %+v, %v", got, err)
	}
	if got, _, err := decodeReferences(8, file); err != nil || got.End != 0 {
		t.Errorf("the file of another pack is read as %+v, %v", got, err)
	}
	b := unhex(t, catalogueFixture)
	if c, err := decodeCatalogue(b, pack.HeaderBytes); err != nil || !reflect.DeepEqual(c.References, fixtureReferences(7|Shared)) || !bytes.Equal(c.append(nil), b) {
		t.Errorf("catalogue: %+v, %v", c, err)
	}
}

// Damage to any byte costs exactly the reference that has it.
func TestReferencesAfterDamage(t *testing.T) {
	one := fixtureReferences(7).encode()
	for i := range 3 * len(one) {
		b := bytes.Repeat(one, 3)
		b[i] ^= 4
		if f, valid, err := decodeReferences(7, b); err != nil || len(f.References) != 2 || valid != int64(2*len(one)) {
			t.Fatalf("byte %d: %d references in %d bytes, %v", i, len(f.References), valid, err)
		}
	}
}

// Releases up to 0.3.0 take the guard for a pack, and pass its frames to ParseHead when they
// rebuild the index.
func TestGuardIsRefusedAsAPack(t *testing.T) {
	fs := vfs.NewMem()
	s, err := Open("store", Options{FS: fs})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	if _, err := s.AppendReferences(7, 0, fixtureReferences(7)); err != nil {
		t.Fatal(err)
	}

	b, err := durable.ReadFile(fs, "store/"+FileName(Shared-1), pack.MaxBytes)
	if err == nil {
		err = pack.Frames(b, func(f pack.Frame) error {
			_, err := ParseHead(f.Payload)
			return err
		})
	}

	if !errors.Is(err, errkind.Version) {
		t.Errorf("reading the guard: %v", err)
	}
}

// FuzzReference checks that every reference that the decoder accepts survives a round trip, and
// that its runs cover its blocks.
func FuzzReference(f *testing.F) {
	f.Add(unhex(f, referenceFixture))
	f.Add(fixtureReferences(7).encode())

	f.Fuzz(func(t *testing.T, b []byte) {
		if file, valid, _ := decodeReferences(7, b); valid > file.End || file.End > int64(len(b)) {
			t.Fatalf("%d valid bytes up to %d of %d", valid, file.End, len(b))
		}

		var r Reference
		if _, err := r.parse(b); err != nil {
			return
		}

		again, _, err := decodeReferences(r.Ref.Pack, References{r}.encode())
		if err != nil || !reflect.DeepEqual(again.References, References{r}) {
			t.Fatalf("written and read again: %+v, %v; want %+v", again, err, r)
		}

		var blocks []BlockHead
		for _, run := range r.Runs() {
			blocks = append(blocks, run.Blocks...)
		}

		if !reflect.DeepEqual(blocks, r.Head.Blocks) {
			t.Fatalf("the runs of %+v have %v", r, blocks)
		}
	})
}
