package reverter

import (
	"bytes"
	"encoding/hex"
	"errors"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
)

var sample = write{ident.VolumeID{UUID: ident.UUID{15: 7}}, 4096, 2, []byte("ab")}

// TestEntry checks an entry against its specification, and that any changed or missing byte is
// detected.
func TestEntry(t *testing.T) {
	b, buf := sample.encode(), make([]byte, headerBytes+dataBytesMax)
	if got, want := hex.EncodeToString(b[4:]), "00000000000000000000000000000007"+"0010000000000000"+"02000000"+"02000000"+"6162"; got != want {
		t.Errorf("entry %s, want %s", got, want)
	}

	for i := range b {
		changed := bytes.Clone(b)
		changed[i] ^= 2
		for _, bad := range [][]byte{changed, b[:i]} {
			if _, err := readWrite(bytes.NewReader(bad), buf); !errors.Is(err, errDamaged) {
				t.Errorf("%x: %v", bad, err)
			}
		}
	}
}

func TestPatchLeavesRoom(t *testing.T) {
	if err := (&patch{fs: vfs.OS{}, dir: t.TempDir(), covered: 1 << 60}).add(sample); !errors.Is(err, api.ErrConflict) {
		t.Errorf("more than the disk has space for: %v", err)
	}
}

// shortDisk is a file system with a fixed amount of free space.
type shortDisk struct {
	vfs.FS
	free int64
}

func (d shortDisk) Free(string) (int64, bool) { return d.free, true }

// The refusal must ask for more space than the disk has once the patch is deleted.
func TestPatchNamesTheSpaceThatItNeeds(t *testing.T) {
	p := &patch{fs: shortDisk{free: 74 << 20}, size: 10 << 20, covered: 10 << 20}
	err := p.add(write{n: 1 << 20})
	if err == nil || !strings.Contains(err.Error(), "needs at least 85 MiB; 84 MiB are free") {
		t.Errorf("the refusal is %v", err)
	}
}

func FuzzReadWrite(f *testing.F) {
	f.Add(sample.encode())
	f.Add(write{n: 4096}.encode())
	buf := make([]byte, headerBytes+dataBytesMax)
	f.Fuzz(func(t *testing.T, b []byte) {
		if w, err := readWrite(bytes.NewReader(b), buf); err == nil && !bytes.HasPrefix(b, w.encode()) {
			t.Errorf("%x was read as %+v", b, w)
		}
	})
}
