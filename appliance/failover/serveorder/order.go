package serveorder

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
)

// Action is the kind of a Request.
type Action string

// The actions.
const (
	Check  Action = "check"  // report whether the gateway could serve the group, and change nothing
	Take   Action = "take"   // take the group unless the gateway has it, and then as Follow
	Follow Action = "follow" // report the progress or the result

	Release Action = "release" // give up the outdated copy of a group that was cut over, and keep its files
	List    Action = "list"    // name the groups that the gateway needs the cluster for
	Settle  Action = "settle"  // the group of a machine stays at this gateway, so it needs standby disks again
)

// Request is a node's order for one group.
type Request struct {
	Action  Action        `json:"action"`
	Group   ident.GroupID `json:"group"`
	Volumes []string      `json:"volumes,omitempty"` // their names, for Check
	Disks   []Disk        `json:"disks,omitempty"`   // without any, the gateway copies the newest point
	Since   int64         `json:"since,omitempty"`   // identifies the group's live place, so that an outdated order does nothing

	VolumeIDs []ident.UUID `json:"volume_ids,omitempty"` // for Check; the cluster hides them from a gateway without a grant

	Reserved Reservations `json:"reserved,omitempty"` // for Take
}

// Reply is the gateway's answer.
type Reply struct {
	Error  string `json:"error,omitempty"`
	Advice string `json:"advice,omitempty"`

	// For Check:
	Addresses api.Addresses `json:"addresses,omitzero"`
	NoDisks   string        `json:"no_disks,omitempty"`  // why the gateway cannot use the disks
	Available int64         `json:"available,omitempty"` // bytes for a copy in its data directory
	Capacity  int           `json:"capacity,omitempty"`  // the groups that it could still take; 0 if it has this one

	// For Take and Follow:
	Progress *api.Progress `json:"progress,omitempty"` // set once the gateway has begun to take the group
	Served   *api.Served   `json:"served,omitempty"`   // set once hosts can attach

	Leftovers []api.Leftover `json:"leftovers,omitempty"` // for Release
	Groups    []string       `json:"groups,omitempty"`    // for List

	Hosts []api.AttachedHost `json:"hosts,omitempty"` // for List: some of those that no hook would stop
}

// Disk is a file or device of the node. Its proof shows that the path means the same file to both
// daemons, and that they run on the same computer. A node elsewhere therefore cannot make a gateway
// open, and replicate, a file of its choice.
type Disk struct {
	Volume string `json:"volume"`
	Path   string `json:"path"`
	Proof  string `json:"proof"`
}

// NewDisk describes a disk on this computer. If it does not exist yet, its directory must.
func NewDisk(group ident.GroupID, volume, path string) (Disk, error) {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return Disk{}, err
	}
	var st unix.Stat_t
	if err := unix.Stat(existing(path), &st); err != nil {
		return Disk{}, fmt.Errorf("%s: %w", path, err)
	}
	proof := sha256.Sum256(fmt.Appendf(boot, "%s %d %d %s", group, st.Dev, st.Ino, path))
	return Disk{Volume: volume, Path: path, Proof: fmt.Sprintf("%.16x", proof)}, nil
}

// Check returns an error unless the proof is valid on this computer, and this process may write to
// the disk.
func (d Disk) Check(group ident.GroupID) error {
	if own, err := NewDisk(group, d.Volume, d.Path); err != nil || own != d { // the error must not reveal which files exist
		return fmt.Errorf("it does not run on the node's computer, or cannot see %s", d.Path)
	}
	if err := unix.Faccessat(unix.AT_FDCWD, existing(d.Path), unix.R_OK|unix.W_OK, unix.AT_EACCESS); err != nil {
		return fmt.Errorf("it may not write to %s: %w", d.Path, err)
	}
	return nil
}

// existing returns path, or its directory if there is no such file.
func existing(path string) string {
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return filepath.Dir(path)
	}
	return path
}
