package appliance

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

// gatewayFile is DATA/gateway.json: who this gateway is, what is chosen for its volumes, and the record of group main.
type gatewayFile struct {
	ID ident.UUID `json:"id"`
	groupFile

	Boot string `json:"boot,omitempty"` // run of the machine in which the gateway works; empty after an orderly end

	Sensitivity map[ident.UUID]engine.Sensitivity `json:"sensitivity,omitempty"` // of volumes that have their own
	Writes      map[ident.UUID]config.Writes      `json:"writes,omitempty"`      // the same
	Modes       map[ident.UUID]json.RawMessage    `json:"modes,omitempty"`       // by volume: what iSCSI initiators have set
}

// groupFile is DATA/group-records/NAME.json: what was set for a group, and decided about it. It lies outside the group's folder,
// which a restore replaces. A group exists exactly while it has one.
type groupFile struct {
	Cluster ident.ClusterID `json:"cluster"`           // of the first term; zero: none yet
	Granted *grantedTerm    `json:"session,omitempty"` // the last with the cluster
	Volumes []notedVolume   `json:"volumes,omitempty"`

	Act      groupAct          `json:"act,omitempty"`
	From     ident.GroupID     `json:"from,omitzero"`       // of the cluster, to restore
	Disks    map[string]string `json:"disks,omitempty"`     // by volume: what a restore takes the content from
	Filled   string            `json:"filled,omitempty"`    // the folder of the restore is the group already, and how that came about
	Failback *ident.GroupID    `json:"failback,omitempty"`  // of the cluster, that comes back
	ReadOnly *readOnly         `json:"read_only,omitempty"` // why the group must not be written to until something is decided
	Branches []branch          `json:"branches,omitempty"`
	Owed     []string          `json:"owed,omitempty"` // hooks that give the source back to its applications, and have not done it yet
	Deleted  *deletion         `json:"deleted,omitempty"`

	Sync      *syncMode      `json:"sync,omitempty"`
	Throttle  bool           `json:"throttle,omitempty"`  // hosts are slowed down while the group lags
	Limit     *keptLimit     `json:"limit,omitempty"`     // of the link; nil: the configured one
	Objective *time.Duration `json:"objective,omitempty"` // ns, recovery point objective; nil: the configured one
	Weight    int            `json:"weight,omitempty"`    // 0: the configured one
}

const recordsFolder = "group-records"

// record is a value on stable storage. Safe for concurrent use; readers do not wait for the disk, and share maps and slices, which
// are therefore replaced and never changed.
type record[T any] struct {
	store func(T) error
	mu    sync.Mutex // one change at a time
	value atomic.Pointer[T]
}

func newRecord[T any](value T, store func(T) error) *record[T] {
	r := &record[T]{store: store}
	r.value.Store(&value)
	return r
}

func (r *record[T]) get() T { return *r.value.Load() }

// change changes the value by fn; it is on stable storage on return.
func (r *record[T]) change(fn func(*T)) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	value := r.get()
	fn(&value)
	if err := r.store(value); err != nil {
		return err
	}
	r.value.Store(&value)
	return nil
}

// refuse makes every later change fail with err.
func (r *record[T]) refuse(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.store = func(T) error { return err }
}

// readRecord returns a record also with an error: then with the zero value.
func readRecord[T any](path string) (*record[T], error) {
	var value, zero T
	b, err := os.ReadFile(path)
	if err == nil {
		if err = json.Unmarshal(b, &value); err != nil {
			value, err = zero, fmt.Errorf("%s is damaged: %w", path, err)
		}
	}
	return newRecord(value, func(v T) error { return durable.ReplaceJSON(path, v) }), err
}

// openGatewayFile reads the identity of the gateway in dir, or gives it one, durably.
func openGatewayFile(dir string) (*record[gatewayFile], error) {
	path := filepath.Join(dir, "gateway.json")
	r, err := readRecord[gatewayFile](path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		err = r.change(func(f *gatewayFile) { f.ID = ident.NewUUID() })
	case err == nil && r.get().ID.IsZero():
		err = fmt.Errorf("%s is damaged: it has no id", path)
	}
	if err != nil {
		return nil, fmt.Errorf("identity of the gateway: %w", err)
	}
	return r, nil
}

// mainRecord is the record of group main inside the gateway's.
func mainRecord(file *record[gatewayFile]) *record[groupFile] {
	return newRecord(file.get().groupFile, func(g groupFile) error { return file.change(func(f *gatewayFile) { f.groupFile = g }) })
}
