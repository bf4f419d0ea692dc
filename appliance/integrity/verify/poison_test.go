package verify

import (
	"bytes"
	"errors"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
)

// A block that was replicated as lost has the same poison on both sides. It must still count as
// differing.
func TestPoisonIsNotContent(t *testing.T) {
	g, err := intercept.Create("/g", intercept.Options{FS: vfstest.NewMem(1), LogBudget: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}

	v, err := g.CreateVolume(intercept.VolumeSpec{Name: "v", Size: 8192})
	if err != nil {
		t.Fatal(err)
	}

	stored, read := make([]byte, 8192), make([]byte, 8192)
	poison.Fill(v.ID(), stored[4096:])
	var result api.VerifyVolume
	if err := errors.Join(v.WriteAt(stored, 0, false), readMarkingDamage(v, read, 0, &result), g.Close()); err != nil {
		t.Fatal(err)
	}
	if result.Error == "" || !bytes.Equal(read[:4096], stored[:4096]) || bytes.Equal(read[4096:], stored[4096:]) {
		t.Errorf("not exactly the lost block differs: %+v", result)
	}
}
