package meta

import (
	"bytes"
	"slices"
	"testing"
)

// The command is the one that release 0.4.0 stores. A snapshot has the same fields.
func TestStoredPreference(t *testing.T) {
	c, group := newCluster(t, 5), groupID(1)
	c.open(1, 1)
	fields := append(group.UUID[:], "\x03\x01a\x01d\x01e"...)
	cmd, err := Decode(append([]byte{Version, 145}, fields...))
	if err != nil {
		t.Fatal(err)
	}

	c.must(cmd)
	var snapshot bytes.Buffer
	if _, err := c.s.WriteTo(&snapshot); err != nil || !bytes.Contains(snapshot.Bytes(), fields) {
		t.Fatalf("the snapshot is %q: %v", snapshot.Bytes(), err)
	}
	if got := restored(t, snapshot.Bytes()).Members.preferred[group]; !slices.Equal(got, []string{"a", "d", "e"}) {
		t.Errorf("the group prefers %v", got)
	}
}
