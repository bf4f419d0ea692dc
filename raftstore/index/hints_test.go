package index

import (
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/leaf"
)

// Hints are found only in their domain, and those to deleted packs do not accumulate.
func TestHints(t *testing.T) {
	d := openDB(t, vfs.NewMem())
	defer func() { _ = d.Close() }()

	rng, leaves := rand.New(rand.NewPCG(1, 1)), make([]leaf.Leaf, 20)
	const livePacks = 10
	var first leaf.Leaf
	for no := uint32(1); no <= 100; no++ {
		for i := range leaves {
			leaves[i] = leaf.Leaf(rng.Uint64() * hintSample)
		}

		d.Packs.apply(usageDelta{no: {Live: 1, Total: 1}})
		if no == 1 {
			first = leaves[0]
		} else if no > livePacks {
			d.Packs.apply(usageDelta{no - livePacks + 1: {Live: -1}})
		}

		if err := d.Hints("a").Add(no, leaves); err != nil {
			t.Fatal(err)
		}
	}

	for domain, want := range map[string]uint32{"a": 1, "b": 0} {
		if got, err := d.Hints(domain).Find(first); got != want || err != nil {
			t.Errorf("domain %s: pack %d, %v; want %d", domain, got, err, want)
		}
	}

	count := 0
	if err := d.scan([]byte{keyHint}, func(_, _ []byte) error { count++; return nil }); err != nil || count > 2*livePacks*len(leaves) {
		t.Errorf("%d hints for %d live ones, %v", count, livePacks*len(leaves), err)
	}
}

// FuzzPackState checks a fixture, and that every state that the decoder accepts survives a round
// trip.
func FuzzPackState(f *testing.F) {
	fixture := []byte{1, 0xac, 0x02, 5}
	if s, err := decodePackState(fixture); err != nil || s != (PackState{
		Cold:          true,
		ReferencesEnd: 300,
		SavedBytes:    5,
	}) {
		f.Fatalf("%+v, %v", s, err)
	}

	f.Add(fixture)
	f.Fuzz(func(t *testing.T, b []byte) {
		if s, err := decodePackState(b); err == nil {
			if again, err := decodePackState(s.encode()); err != nil || again != s {
				t.Fatalf("written and read again: %+v, %v; want %+v", again, err, s)
			}
		}
	})
}
