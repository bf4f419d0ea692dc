package serveorder

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
)

func TestProofHoldsOnlyForItsFileAndGroup(t *testing.T) {
	group, dir := ident.GroupID{UUID: ident.NewUUID()}, t.TempDir()
	path, other := filepath.Join(dir, "a"), filepath.Join(dir, "b")
	if err := errors.Join(os.WriteFile(path, nil, 0o600), os.WriteFile(other, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	d, err := NewDisk(group, "ds", path)
	if err := errors.Join(err, d.Check(group)); err != nil {
		t.Fatal(err)
	}
	if d.Check(ident.GroupID{}) == nil {
		t.Error("it holds for another group")
	}
	if (Disk{Volume: "ds", Path: other, Proof: d.Proof}).Check(group) == nil {
		t.Error("it holds for another path")
	}
	if err := os.Rename(other, path); err != nil || d.Check(group) == nil {
		t.Errorf("it holds for another file at its path: %v", err)
	}
}
