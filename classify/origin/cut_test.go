package origin

import (
	"testing"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/layout"
)

// emptySystem is a file system without files.
type emptySystem struct{ fs.FileSystem }

func (emptySystem) Kind() string { return "xfs" }
func (emptySystem) Root() uint64 { return 1 }

// If a journal is only partly replayed, the tree is marked incomplete, so that missing files are
// not taken as deleted.
func TestCutReplayIsTold(t *testing.T) {
	for _, cut := range []string{"", "its journal is on another device"} {
		tree := &Tree{Complete: true}
		tree.addSystem(layout.Found{FileSystem: emptySystem{}, Replayed: fs.Replay{Cut: cut}}, location{})
		if tree.Complete == (cut != "") {
			t.Errorf("cut short %q: complete %t", cut, tree.Complete)
		}
	}
}
