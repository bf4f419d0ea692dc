package index

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// The keys and values are those that release 0.4.0 stores.
func TestStoredDigestsAndMarks(t *testing.T) {
	d := openDB(t, vfs.NewMem())
	defer d.Close()

	const entry = "\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x02\xff\xff\xff\xff\xff\xff\xff\xfc"
	for key, value := range map[string]string{
		"g" + entry:         "\x50\xeb\x2d\x89\x37\xa1\x20\x79\xc5\x40\xa7\x8c\x5f\xb7\x65\xae" + strings.Repeat("\x00", 240),
		"u\x00\x00\x00\x01": "\x03\x00\x00\x00\x00\x00\x00\x00",
		"r\x00\x00\x00\x09": "\x04\x00\x00\x00",
	} {
		if err := d.db.Set([]byte(key), []byte(value), pebble.NoSync); err != nil {
			t.Fatal(err)
		}
	}

	if got, err := d.Digests.Of(1, 2, 3); err != nil || got != (SlotDigests{DigestOf([]byte("weir"))}) {
		t.Errorf("digests %x: %v", got, err)
	}
	if got, err := d.Digests.Position(1); err != nil || got != 3 || !d.Packs.NotesRestored(9, 4) {
		t.Errorf("position %d, restored %v: %v", got, d.Packs.NotesRestored(9, 4), err)
	}
}
