package group

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
)

// GatewayFile is DATA/gateway.json: who this gateway is, what is chosen for its volumes, and the record of group main.
type GatewayFile struct {
	ID ident.UUID `json:"id"`
	Record

	Boot string `json:"boot,omitempty"` // run of the machine in which the gateway works; empty after an orderly end

	Sensitivity map[ident.UUID]engine.Sensitivity `json:"sensitivity,omitempty"` // of volumes that have their own
	Writes      map[ident.UUID]config.Writes      `json:"writes,omitempty"`      // the same
	Modes       map[ident.UUID]json.RawMessage    `json:"modes,omitempty"`       // by volume: what iSCSI initiators have set
}

// Record is DATA/group-records/NAME.json: what was set for a group, and decided about it. It lies outside the group's folder,
// which a restore replaces. A group exists exactly while it has one.
type Record struct {
	Cluster ident.ClusterID  `json:"cluster"`           // of the first term; zero: none yet
	Granted *grantedTerm     `json:"session,omitempty"` // the last with the cluster
	Volumes []RecordedVolume `json:"volumes,omitempty"`

	Act      Act               `json:"act,omitempty"`
	From     ident.GroupID     `json:"from,omitzero"`       // of the cluster, to restore
	Disks    map[string]string `json:"disks,omitempty"`     // by volume: what a restore takes the content from
	Filled   string            `json:"filled,omitempty"`    // the folder of the restore is the group already, and how that came about
	Failback *ident.GroupID    `json:"failback,omitempty"`  // of the cluster, that comes back
	ReadOnly *readOnly         `json:"read_only,omitempty"` // why the group must not be written to until something is decided
	Branches []Branch          `json:"branches,omitempty"`
	Owed     []string          `json:"owed,omitempty"` // hooks that give the source back to its applications, and have not done it yet
	Deleted  *Deletion         `json:"deleted,omitempty"`

	Sync      *SyncMode      `json:"sync,omitempty"`
	Throttle  bool           `json:"throttle,omitempty"`  // hosts are slowed down while the group lags
	Limit     *storedLimit   `json:"limit,omitempty"`     // of the link; nil: the configured one
	Objective *time.Duration `json:"objective,omitempty"` // ns, recovery point objective; nil: the configured one
	Weight    int            `json:"weight,omitempty"`    // 0: the configured one
}

const RecordsDir = "group-records"

// Stored is a value on stable storage. Safe for concurrent use; readers do not wait for the disk, and share maps and slices, which
// are therefore replaced and never changed.
type Stored[T any] struct {
	store func(T) error
	mu    sync.Mutex // one change at a time
	value atomic.Pointer[T]
}

func newRecord[T any](value T, store func(T) error) *Stored[T] {
	r := &Stored[T]{store: store}
	r.value.Store(&value)
	return r
}

func (r *Stored[T]) Get() T { return *r.value.Load() }

// Change changes the value by fn; it is on stable storage on return.
func (r *Stored[T]) Change(fn func(*T)) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	value := r.Get()
	fn(&value)
	if err := r.store(value); err != nil {
		return err
	}
	r.value.Store(&value)
	return nil
}

// Refuse makes every later change fail with err.
func (r *Stored[T]) Refuse(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.store = func(T) error { return err }
}

// readRecord returns a record also with an error: then with the zero value.
func readRecord[T any](path string) (*Stored[T], error) {
	var value, zero T
	b, err := os.ReadFile(path)
	if err == nil {
		if err = json.Unmarshal(b, &value); err != nil {
			value, err = zero, fmt.Errorf("%s is damaged: %w", path, err)
		}
	}
	return newRecord(value, func(v T) error { return durable.ReplaceJSON(path, v) }), err
}

// OpenGatewayFile reads the identity of the gateway in dir, or gives it one, durably.
func OpenGatewayFile(dir string) (*Stored[GatewayFile], error) {
	path := filepath.Join(dir, "gateway.json")
	r, err := readRecord[GatewayFile](path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		err = r.Change(func(f *GatewayFile) { f.ID = ident.NewUUID() })
	case err == nil && r.Get().ID.IsZero():
		err = fmt.Errorf("%s is damaged: it has no id", path)
	}
	if err != nil {
		return nil, fmt.Errorf("identity of the gateway: %w", err)
	}
	return r, nil
}

// mainRecord is the record of group main inside the gateway's.
func mainRecord(file *Stored[GatewayFile]) *Stored[Record] {
	return newRecord(file.Get().Record, func(g Record) error { return file.Change(func(f *GatewayFile) { f.Record = g }) })
}

// Deletion is noted in a group's record before its first file goes; a start finishes what it finds noted.
type Deletion struct {
	Aside string `json:"aside,omitempty"` // name under which the folder is kept; empty: it has no volumes, and goes
}

// Sensitivities are those of volumes that have their own.
func (f *GatewayFile) Sensitivities() map[ident.VolumeID]engine.Sensitivity {
	out := make(map[ident.VolumeID]engine.Sensitivity, len(f.Sensitivity))
	for id, s := range f.Sensitivity {
		out[ident.VolumeID{UUID: id}] = s
	}
	return out
}
