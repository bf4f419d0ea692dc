package packs

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable/durabletest"
)

// A large pack is dropped from the page cache after the node reads it for itself, but not after
// another node fetches it.
func TestReadDropsFromTheCache(t *testing.T) {
	fs := &durabletest.Drops{FS: vfs.NewMem()}
	s, p := open(t, fs, Options{}), large(t)
	put(t, s, p)
	if _, err := s.Get(p.ID); err != nil || len(fs.Take()) > 0 {
		t.Errorf("Get fails or drops: %v", err)
	}
	if _, err := s.Read(nil, p.ID); err != nil || !slices.Equal(fs.Take(), []string{s.file(p.ID, false)}) {
		t.Errorf("Read fails or does not drop: %v", err)
	}
}
