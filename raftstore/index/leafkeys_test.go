package index

import (
	"encoding/hex"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/leaf"
)

// A leaf key is stored as release 0.9.0 stores it, and makes earlier releases refuse the index.
func TestLeafKeyRecord(t *testing.T) {
	const secret = "a leaf key of thirty-two bytes.."
	key, _ := leaf.KeyOf([]byte(secret))
	opt := Options{FS: vfs.NewMem()}
	d, err := Open("index", opt)
	if err != nil {
		t.Fatal(err)
	}
	if err := d.AddLeafKey(key); err != nil {
		t.Fatal(err)
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}

	if d, err = Open("index", opt); err != nil {
		t.Fatal(err)
	}
	defer d.Close()

	name, _ := hex.DecodeString("6ba5af56d5689e1f73")
	if v, err := d.get(name); err != nil || string(v) != secret || !d.Volumes.hasFormat(6) {
		t.Errorf("the record is %q in format %d: %v", v, d.Volumes.version, err)
	}
	if keys, err := d.LeafKeys(); err != nil || !slices.Equal(keys, leaf.Keys{key}) {
		t.Errorf("keys %v, %v", keys, err)
	}
}
