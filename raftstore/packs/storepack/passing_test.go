package storepack

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable/durabletest"
	"github.com/weirstor/weir/intercept/leaf"
)

// Of packs written in bulk, only the last stay in the page cache, even if a disk reads them all
// later. Packs read again after that stay cached, as do those of small points.
func TestBulkPassesThroughTheCache(t *testing.T) {
	fs := &durabletest.Drops{FS: vfs.NewMem()}
	s := open(t, fs, Options{BytesMax: 6 << 10}) // one frame per pack
	defer closeStore(t, s)

	content := block(0, 1, leaf.BlockSize)
	write := func(bulk bool) (refs []Ref, paths []string) {
		for range 3 * passingPacks {
			b := Builder{Bulk: bulk}
			b.Start(1, 1)
			b.Add(0, []Block{content})
			made, batch, err := s.Append(&b)
			if err != nil {
				t.Fatal(err)
			}
			batch.Release()
			refs, paths = append(refs, made[0]), append(paths, s.path(made[0].Pack))
		}

		return refs, paths
	}

	read := func(refs []Ref) {
		for _, ref := range refs {
			if !s.cache.has(ref) && !s.ReadWhole(ref, []leaf.Leaf{content.Leaf}, make([]byte, leaf.BlockSize)) {
				t.Fatalf("%+v cannot be read", ref)
			}
		}
	}

	expect := func(what string, want []string) {
		t.Helper()
		if got := fs.Take(); !slices.Equal(got, want) {
			t.Errorf("%s drops %v, want %v", what, got, want)
		}
	}

	small, _ := write(false)
	read(small)
	expect("small points", nil)
	refs, paths := write(true)
	expect("writing in bulk", paths[:2*passingPacks])
	read(refs)
	expect("the first reading", slices.Concat(paths[2*passingPacks:], paths[:2*passingPacks]))
	read(refs)
	expect("the second reading", nil)
}
