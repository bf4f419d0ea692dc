package disk

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

// Errors that prevent a disk from being updated.
var (
	ErrConflict = errors.New("disk was changed by another program")
	ErrBusy     = errors.New("disk is in use by another process")
	ErrSidecar  = errors.New("sidecar of the disk is damaged")
	ErrSpec     = errors.New("disk description is not valid")
)

// Kind is the type of storage behind a disk.
type Kind string

const (
	Raw   Kind = "raw"   // a file of the volume's size; created if absent, sparse
	Block Kind = "block" // a block device at least as large as the volume
	NBD   Kind = "nbd"   // an export of an NBD server, by URI
)

// Policy selects what happens to a disk with unexpected content.
type Policy string

const (
	Refuse    Policy = "refuse"    // leave the disk untouched and report a conflict; the default
	Resync    Policy = "resync"    // compare the whole disk with the newest point and rewrite the differences
	Overwrite Policy = "overwrite" // like Resync, but first save the overwritten blocks, which are kept until released
	Erase     Policy = "erase"     // Resync until the disk has held a point, and Refuse from then on; not for files
)

// Spec describes one disk of this node.
type Spec struct {
	ID     ident.UUID     `json:"id"`
	Group  ident.GroupID  `json:"group"`
	Volume ident.VolumeID `json:"volume"`
	Kind   Kind           `json:"kind"`
	Place  string         `json:"place"`  // path or URI
	Policy Policy         `json:"policy"` // "" means Refuse
}

// Valid returns an error that wraps ErrSpec if s is invalid.
func (s Spec) Valid() error {
	switch {
	case s.ID.IsZero() || s.Group.IsZero() || s.Volume.IsZero():
		return fmt.Errorf("%w: no ID, group or volume", ErrSpec)
	case s.Kind != Raw && s.Kind != Block && s.Kind != NBD:
		return fmt.Errorf("%w: kind %q must be one of raw, block, nbd", ErrSpec, s.Kind)
	case s.Place == "":
		return fmt.Errorf("%w: no place", ErrSpec)
	case s.Policy == Erase && s.Kind == Raw:
		return fmt.Errorf("%w: the policy erase is only for devices and exports; delete the file instead", ErrSpec)
	case !slices.Contains([]Policy{"", Refuse, Resync, Overwrite, Erase}, s.Policy):
		return fmt.Errorf("%w: policy %q must be one of refuse, resync, overwrite, erase", ErrSpec, s.Policy)
	}

	return nil
}

// State is the current activity or condition of a disk.
type State string

const (
	Fresh    State = "new"      // no point of its volume has reached it yet
	Checking State = "checking" // its content is being compared with a point
	Applying State = "applying" // between two points; other programs must not read it
	Clean    State = "clean"    // holds exactly its point
	Conflict State = "conflict" // has unexpected content and is left untouched; see Policy
	Failed   State = "failed"   // cannot be read or written; will be retried
	Detached State = "detached" // no longer updated, and was left between two points
)

// Status is the condition of one disk.
type Status struct {
	Spec         Spec
	State        State
	Point        ident.Point     // the point that the disk holds; zero if none yet
	Number       uint64          // number of Point
	Target       ident.Point     // the point being applied, while Applying
	Err          error           // the cause of Conflict or Failed
	Compared     time.Time       // time of the last successful full comparison; zero if none since the process started
	Opened       bool            // the disk has been opened since the process started
	Doubted      bool            // another program may have changed the disk; cleared by a full comparison
	Conflicts    []target.Extent // ranges with unexpected content, in address order; at most ConflictsMax
	Lost         []target.Extent // ranges that have poison; package replica adds the poison that is part of Point or a later point
	AppliedBytes int64           // bytes written to the disk since the process began
	ChangeBytes  int64           // bytes to write to reach Target; 0 if unknown or none
	ChangedBytes int64           // the part of ChangeBytes already written
	LastChange   time.Duration   // duration of the latest change, including checks; 0 if there was none yet
}

// ConflictsMax is the maximum number of ranges that a Status or Report lists. Further ranges are
// only counted.
const ConflictsMax = 1024

// Report is the outcome of comparing a whole disk with its point.
type Report struct {
	Point       ident.Point
	Blocks      uint64          // blocks of 4 KiB compared
	Differing   uint64          // number of blocks that differ
	Differences []target.Extent // the differing ranges, in address order; at most ConflictsMax
	StateWant   leaf.State      // state hash in the commit of Point
	StateGot    leaf.State      // state hash of the disk's bytes
}

// StateMatch reports whether the disk's bytes have the state hash of the commit.
func (r *Report) StateMatch() bool { return r.StateGot == r.StateWant }
