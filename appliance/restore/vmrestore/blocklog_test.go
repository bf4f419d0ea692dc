//weir:race-soak-only

package vmrestore

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/weirstor/weir/target"
)

// TestStoredCheckpoint reads a checkpoint of release 0.5.0, and then changes and cuts its log at
// every byte.
func TestStoredCheckpoint(t *testing.T) {
	r := &rig{t: t}
	var stored Checkpoints
	r.must(json.Unmarshal(r.read("testdata/checkpoint-0.5.0/images.json"), &stored))
	key, err := logCipher("testdata/checkpoint-0.5.0/key")
	r.must(err)

	image := stored.Original.Images["/images/web.raw"]
	disk := bytes.Repeat([]byte{1}, int(image.Size))
	apply := func(x target.Range, data []byte) error {
		clear(disk[x.Off:x.End()])
		copy(disk[x.Off:], data)
		return nil
	}

	if r.must(image.read(key, apply)); !bytes.Equal(disk, slices.Concat(make([]byte, 4096), bytes.Repeat([]byte{1}, 4096), []byte("the end"))) {
		t.Errorf("the log yields %q", disk)
	}

	log := image.Logs[0]
	intact := r.read(log.Path)
	log.Path = filepath.Join(t.TempDir(), "log")

	for i := range intact {
		for _, damaged := range [][]byte{intact[:i], slices.Concat(intact[:i], []byte{^intact[i]}, intact[i+1:])} {
			if r.must(os.WriteFile(log.Path, damaged, 0o600)); image.read(key, apply) == nil {
				t.Fatalf("the damage at byte %d was not noticed", i)
			}
		}
	}
}
