package meta

import (
	"cmp"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/tests/testenv"
)

// madeObject returns synthetic object n. The IDs differ in only a few bits.
func madeObject(n uint32) Object {
	o := Object{
		Number:    n,
		Group:     groupID(byte(n % 7)),
		ID:        pack.ID{0: pack.AlgSHA256},
		Size:      n + 100,
		Catalogue: n + 50,
		Newest:    uint64(n) << 20,
	}
	binary.BigEndian.PutUint32(o.ID[3:], n/3)
	o.ID[20] = byte(n % 3)
	return o
}

// TestObjectTable compares a table with a map under random additions, removals, marks and copies.
func TestObjectTable(t *testing.T) {
	seed := testenv.Seed(t)
	t.Log("seed", seed)
	rng := rand.New(rand.NewPCG(seed, 1))
	var table, copied objectTable
	var wantCopied []Object
	want := map[uint32]Object{}
	for n := uint32(1); n < 30_000; n++ {
		if !table.add(madeObject(n)) {
			t.Fatalf("object %d was not taken", n)
		}

		want[n] = madeObject(n)
		if table.add(madeObject(n)) {
			t.Fatalf("object %d was taken twice", n)
		}

		for range rng.IntN(3) {
			k := 1 + rng.Uint32N(n)
			r := table.numbered(k)
			x, ok := want[k]
			if ok != (r != nil) || ok && (table.object(r) != x || table.named(x.ID) != r) || !ok && table.named(madeObject(k).ID) != nil {
				t.Fatalf("object %d: %v, want %v", k, r, x)
			}

			switch {
			case r == nil:
			case rng.IntN(2) == 0:
				table.remove(r)
				delete(want, k)
			default:
				r.condemned = !r.condemned
				x.Condemned = r.condemned
				want[k] = x
			}
		}

		if n == 20_000 {
			copied, wantCopied = table.clone(), inOrder(want)
		}
	}

	all := func(*objectRow) bool { return true }
	if got := table.list(all); !slices.Equal(got, inOrder(want)) || table.len() != len(want) {
		t.Errorf("%d objects, want %d", len(got), len(want))
	}
	if got := copied.list(all); !slices.Equal(got, wantCopied) {
		t.Errorf("the copy has %d objects, want %d", len(got), len(wantCopied))
	}
	if !copied.add(madeObject(30_001)) || table.named(madeObject(30_001).ID) != nil {
		t.Error("what is added to the copy is found in the table")
	}
}

func inOrder(m map[uint32]Object) []Object {
	return sorted(m, func(a, b Object) int { return cmp.Compare(a.Number, b.Number) })
}

// BenchmarkObjects reports the memory per bucket object, in the worst case just after the table has
// doubled, and the lookup time.
func BenchmarkObjects(b *testing.B) {
	for _, n := range []uint32{100_000, 1_000_000} {
		b.Run(map[uint32]string{100_000: "100k", 1_000_000: "1M"}[n], func(b *testing.B) {
			before := heap()
			s := New()
			for i := uint32(1); i <= n; i++ {
				s.Objects.known.add(madeObject(i))
			}

			bytes := float64(heap()-before) / float64(n)
			i := uint32(0)
			for b.Loop() {
				i = i*1664525 + 1013904223
				if !s.Objects.Has(madeObject(1 + i%n).ID) {
					b.Fatal(i % n)
				}
			}

			b.ReportMetric(bytes, "B/object")
		})
	}
}
