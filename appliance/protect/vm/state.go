package vm

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/durable/recordfile"
)

// state is what a Source remembers across restarts. It is specified in docs/dev/formats/vm.md.
type state struct {
	// Last is the VM as of its latest round. It is kept only with plain QMP, which cannot describe
	// a stopped VM.
	Last *inventory `json:"last,omitempty"`
	// Images lists the images in which release 0.3.0 may have stored a bitmap.
	Images []string `json:"images,omitempty"`
	// Paused says that the VM was paused for a cutover, and must be resumed unless that completes.
	Paused bool `json:"paused,omitempty"`
	// Offline describes the latest rounds that read the VM while it was shut off.
	Offline []offlineRead `json:"offline,omitempty"`

	// Host identifies the gateway that last saw the VM on its own host, and Seen says in which
	// state.
	Host string   `json:"host,omitempty"`
	Seen sighting `json:"seen,omitempty"`
	// WriteMarks are those of the images, if the VM was shut off then.
	WriteMarks []string `json:"write_marks,omitempty"`

	Parked parking `json:"parked,omitzero"`
}

// offlineRead records that a round read a disk while the VM was shut off. Such a round cannot start
// a bitmap.
type offlineRead struct {
	Round   string `json:"round"`
	Disk    string `json:"disk"`
	Tracked string `json:"tracked,omitempty"` // written by release 0.3.0, and ignored
	Stamp   string `json:"stamp"`             // of all files of the chain
}

// base returns the last sealed round of a disk's copy. It has no stamp if the VM was running.
func (s state) base(disk, round string) offlineRead {
	if i := slices.IndexFunc(s.Offline, func(o offlineRead) bool { return o.Round == round && o.Disk == disk }); i >= 0 {
		return s.Offline[i]
	}
	return offlineRead{Round: round, Disk: disk}
}

func stateFile(dir string) recordfile.File { return recordfile.File(filepath.Join(dir, "state.json")) }

// loadState returns the zero state for a new protection. report receives the description of a
// repair.
func loadState(files durable.Files, dir string, report func(string)) (s state, err error) {
	object, err := stateFile(dir).Load(files, report)
	if err == nil {
		err = stateFile(dir).Decode(object, &s)
	} else if _, noHost := os.Stat(hostPath(dir)); errors.Is(err, os.ErrNotExist) && noHost != nil {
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
	if err := stateFile(s.dir).Write(s.files, next); err != nil {
		return err
	}
	s.state = next
	return nil
}
