package group

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/failover/serveorder"
	"github.com/weirstor/weir/appliance/gateway/group/disks"
	"github.com/weirstor/weir/appliance/gateway/group/settings"
	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/intercept/ident"
)

// GatewayFile is the content of DATA/gateway.json: the gateway's identity, the per-volume settings,
// and the record of group main.
type GatewayFile struct {
	ID ident.UUID `json:"id"`
	Record

	Boot string `json:"boot,omitempty"` // the kernel's boot ID while the gateway runs; empty after a clean shutdown

	Sensitivity map[ident.UUID]engine.Sensitivity `json:"sensitivity,omitempty"` // per-volume overrides
	Writes      map[ident.UUID]config.Writes      `json:"writes,omitempty"`      // per-volume overrides
	Modes       map[ident.UUID]json.RawMessage    `json:"modes,omitempty"`       // by volume: the mode pages that iSCSI initiators have set

	GatewayLimit *settings.Limit `json:"gateway_limit,omitempty"` // bandwidth limit of the whole gateway; nil for the configured one

	HasAccessRules bool `json:"has_access_rules,omitempty"` // tells lost access rules from rules that were never set

	// ClosesVolumes means that a volume without access rules is closed. It is absent up to release
	// 0.8.0, in which such a volume is open.
	ClosesVolumes bool `json:"closes_volumes,omitempty"`

	DeletedVolumes []string `json:"deleted_volumes,omitempty"` // names that the configuration still has, and that an operator has deleted

	// Unrestored lists the cluster's groups whose restore has failed or was canceled. This gateway
	// may hold such a group in the cluster without having its volumes, and must not report that as
	// a group that an operator has given up.
	Unrestored []ident.GroupID `json:"unrestored,omitempty"`
}

// Record is the content of DATA/group-records/NAME.json: a group's settings and pending decisions.
// It is stored outside the group's directory, which a restore replaces. A group exists exactly as
// long as it has a record.
type Record struct {
	Cluster ident.ClusterID  `json:"cluster"`           // the cluster of the first term; zero before that
	Granted *grantedTerm     `json:"session,omitempty"` // the latest term
	Volumes []RecordedVolume `json:"volumes,omitempty"`

	Schedules []Schedule       `json:"schedules,omitempty"` // sorted by name
	Expiries  []Expiry         `json:"expiries,omitempty"`
	Retained  []RetainedVolume `json:"retained,omitempty"` // deleted volumes that recovery points may still contain

	Act        Act               `json:"act,omitempty"`
	From       ident.GroupID     `json:"from,omitzero"`         // the cluster's group to restore from
	Disks      map[string]string `json:"disks,omitempty"`       // by volume: the disk from which a restore takes the content
	TrustDisks bool              `json:"trust_disks,omitempty"` // the restore does not check whether Disks are swapped
	Taken      bool              `json:"taken,omitempty"`       // the cluster has granted a term for Act
	Holder     ident.UUID        `json:"holder,omitzero"`       // if set, the restore adopts a machine, and takes the group only from this gateway
	Filled     string            `json:"filled,omitempty"`      // if set, a failback has filled the restore directory, and this summarizes it
	Placing    bool              `json:"placing,omitempty"`     // a restore has set the old directory aside, so the group's directory is the new one, if it exists
	Failback   *ident.GroupID    `json:"failback,omitempty"`    // the cluster's group that a failback is bringing back
	InPlace    *InPlace          `json:"in_place,omitempty"`
	Force      bool              `json:"force,omitempty"`     // Act does not wait for the last writes of the present gateway
	ReadOnly   *readOnly         `json:"read_only,omitempty"` // why the group is read-only until an operator decides
	Branches   []Branch          `json:"branches,omitempty"`
	Owed       []string          `json:"owed,omitempty"` // hooks that must still run to resume the applications
	Deleted    *Deletion         `json:"deleted,omitempty"`
	Rebase     *Rebase           `json:"rebase,omitempty"`

	// LossAccepted is the newest point of From at a time when its gateway was down. See
	// replicate.RestoreOptions.
	LossAccepted ident.Point `json:"loss_accepted,omitzero"`

	// Reserved is what a node's order to serve the group says about the content of Disks.
	Reserved serveorder.Reservations `json:"reserved,omitempty"`

	settings.Values
	Standby  disks.Policy `json:"standby,omitzero"`
	AutoCopy bool         `json:"auto_copy,omitempty"` // the gateway may give up the local copy of the group's VM

	AtProvider settings.AtProvider `json:"at_provider,omitzero"`
	Arrival    settings.Arrival    `json:"arrival,omitzero"`

	decisions int // the number of calls to Decide in this process
}

// overwritesFromDisks reports whether the group replaces the cluster's content with that of disks
// that it has adopted.
func (f Record) overwritesFromDisks() bool { return f.Act == ActOverwrite && len(f.Disks) > 0 }

// RecordsDir is the subdirectory of the data directory that holds the groups' records.
const RecordsDir = "group-records"

// Stored is a value on stable storage. It is safe for concurrent use. Readers do not wait for the
// disk, and they share the value's maps and slices, which must therefore be replaced and never
// modified.
type Stored[T any] struct {
	store   func(T) error
	mu      sync.Mutex // one change at a time
	value   atomic.Pointer[T]
	changes atomic.Uint64 // counts a change after the value has it
}

func newRecord[T any](value T, store func(T) error) *Stored[T] {
	r := &Stored[T]{store: store}
	r.value.Store(&value)
	return r
}

func (r *Stored[T]) Get() T { return *r.value.Load() }

// Change applies fn to the value. The result is on stable storage when Change returns.
func (r *Stored[T]) Change(fn func(*T)) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	value := r.Get()
	fn(&value)
	if err := r.store(value); err != nil {
		return err
	}
	r.value.Store(&value)
	r.changes.Add(1)
	return nil
}

// Refuse makes every later change fail with err.
func (r *Stored[T]) Refuse(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.store = func(T) error { return err }
}

// readRecord reads a stored value. Even with an error it returns a usable Stored, which then holds
// the zero value.
func readRecord[T any](files durable.Files, path string, repaired func(text string)) (*Stored[T], error) {
	var value, zero T
	file := recordfile.File(path)
	b, err := file.Load(files, repaired)
	if err == nil {
		if err = json.Unmarshal(b, &value); err != nil {
			value, err = zero, fmt.Errorf("%s is damaged: %w", path, err)
		}
	}
	return newRecord(value, func(v T) error { return file.Write(files, v) }), err
}

// OpenGatewayFile reads DATA/gateway.json in dir, or durably creates it with a new identity.
// repaired receives a message about each damaged file.
func OpenGatewayFile(files durable.Files, dir string, repaired func(text string)) (*Stored[GatewayFile], error) {
	path := filepath.Join(dir, "gateway.json")
	r, err := readRecord[GatewayFile](files, path, repaired)
	switch {
	case errors.Is(err, os.ErrNotExist):
		err = r.Change(func(f *GatewayFile) { f.ID, f.ClosesVolumes = ident.NewUUID(), true })
	case err == nil && r.Get().ID.IsZero():
		err = fmt.Errorf("%s is damaged: it has no id", path)
	}

	if err != nil {
		return nil, fmt.Errorf("identity of the gateway: %w", err)
	}
	return r, nil
}

// mainRecord returns the record of group main, which is stored inside the gateway's file.
func mainRecord(file *Stored[GatewayFile]) *Stored[Record] {
	return newRecord(file.Get().Record, func(g Record) error { return file.Change(func(f *GatewayFile) { f.Record = g }) })
}

// Deletion is stored in a group's record before any of its files is removed, so that the next start
// can finish an interrupted deletion.
type Deletion struct {
	Aside string `json:"aside,omitempty"` // new name of the directory; empty if it has no volumes and is removed
}

// Sensitivities returns the per-volume overrides of the packaging sensitivity.
func (f *GatewayFile) Sensitivities() map[ident.VolumeID]engine.Sensitivity {
	out := make(map[ident.VolumeID]engine.Sensitivity, len(f.Sensitivity))
	for id, s := range f.Sensitivity {
		out[ident.VolumeID{UUID: id}] = s
	}
	return out
}
