package vm

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/intercept/durable"
)

// stateBytesMax limits the state file.
const stateBytesMax = 4 << 20

// state is what a Source remembers across restarts. It is specified in docs/format-vm.md.
type state struct {
	// Last is the VM as of its latest round. It is kept only with plain QMP, which cannot describe a stopped VM.
	Last *inventory `json:"last,omitempty"`
	// Images lists every image in which a bitmap may be stored.
	Images []string `json:"images,omitempty"`
	// Paused says that the VM was paused for a cutover, and must be resumed unless that completes.
	Paused bool `json:"paused,omitempty"`
	// Offline describes the latest rounds that read the VM while it was shut off.
	Offline []offlineRead `json:"offline,omitempty"`
}

// offlineRead records that a round read a disk while the VM was shut off. Such a round cannot start a bitmap.
type offlineRead struct {
	Round   string `json:"round"`
	Disk    string `json:"disk"`
	Tracked string `json:"tracked,omitempty"` // the earlier round whose bitmap still marks all changes
	Stamp   string `json:"stamp"`             // of the image
}

// base returns how the changes to d since its copy's last sealed round can be found.
func (s state) base(d *protect.Disk) offlineRead {
	if i := slices.IndexFunc(s.Offline, func(o offlineRead) bool { return o.Round == d.Since && o.Disk == d.Name }); i >= 0 {
		return s.Offline[i]
	}
	return offlineRead{Round: d.Since, Disk: d.Name, Tracked: d.Since}
}

func statePath(dir string) string { return filepath.Join(dir, "state.json") }

// loadState returns the zero state if the file is missing. Nothing but time is lost then: the disks are compared.
func loadState(dir string) (s state, err error) {
	if err = durable.ReadJSON(statePath(dir), stateBytesMax, &s); errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	return s, err
}

// update changes the state, durably. change must replace slices rather than modify them.
func (s *Source) update(change func(*state)) error {
	next := s.state
	change(&next)
	if reflect.DeepEqual(next, s.state) {
		return nil
	}
	if err := s.files.ReplaceJSON(statePath(s.dir), next); err != nil {
		return err
	}
	s.state = next
	return nil
}
