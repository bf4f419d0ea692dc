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

// TestCutReplayIsTold has a journal that holds more than is read of it: what the tree lacks must not pass for deleted.
func TestCutReplayIsTold(t *testing.T) {
	for _, cut := range []string{"", "its journal is on another device"} {
		tree := &Tree{Complete: true}
		tree.addSystem(layout.Found{FileSystem: emptySystem{}, Replayed: fs.Replay{Cut: cut}}, location{})
		if tree.Complete == (cut != "") {
			t.Errorf("cut short %q: complete %t", cut, tree.Complete)
		}
	}
}
