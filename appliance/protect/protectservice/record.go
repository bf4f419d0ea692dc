package protectservice

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/intercept/ident"
)

const (
	recordName    = "protection.json"
	recordVersion = 1
)

// record is the content of protection.json, which docs/dev/formats/rounds.md specifies. Its slices
// are replaced, never modified.
type record struct {
	Version int `json:"version"`
	api.ProtectionSettings
	Started    time.Time              `json:"started"`
	Identity   string                 `json:"identity,omitempty"` // of the source; empty until it begins a round
	Standby    *api.ProtectionStandby `json:"standby,omitempty"`
	HadStandby []ident.UUID           `json:"had_standby,omitempty"` // the volumes that have got a standby disk since Standby was set
	Ended      string                 `json:"ended,omitempty"`       // api.ProtectionStopped or api.ProtectionPromoted
	Removed    bool                   `json:"removed,omitempty"`     // the protector has cleaned the source since then

	Rounds intercept.Rounds `json:"rounds"`
	First  ident.Seq        `json:"first,omitempty"` // end of the first sealed round
	Last   *api.SealedRound `json:"last,omitempty"`
	Moment time.Time        `json:"committed_moment,omitzero"` // of the newest committed round when Last was sealed
	Disks  []diskRecord     `json:"disks,omitempty"`
}

// diskRecord is one disk, as it was in the last sealed round that had it.
type diskRecord struct {
	api.SourceDisk
	Volume  ident.UUID `json:"volume"`
	Since   string     `json:"since,omitempty"`   // that round; empty if the source must compare
	Reason  string     `json:"reason,omitempty"`  // why Since is empty
	Removed bool       `json:"removed,omitempty"` // a later round did not have it
}

func (r *record) every() time.Duration { return seconds(r.Every) }

// mayHaveTracking reports whether a protector has begun a round, and has not yet confirmed that it
// removed its change tracking from the source.
func (r *record) mayHaveTracking() bool { return r.Identity != "" && !r.Removed }

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

func (r *record) disk(name string) (diskRecord, bool) {
	if i := slices.IndexFunc(r.Disks, func(d diskRecord) bool { return d.Name == name }); i >= 0 {
		return r.Disks[i], true
	}
	return diskRecord{}, false
}

// forget makes the next round compare the named disk, or all disks if name is empty.
func (r *record) forget(name, reason string) {
	r.Disks = slices.Clone(r.Disks)
	for i := range r.Disks {
		if d := &r.Disks[i]; d.Since != "" && (name == "" || d.Name == name) {
			d.Since, d.Reason = "", reason
		}
	}
}

// home is the group's directory.
type home struct {
	dir          string
	files        durable.Files
	reportRepair func(text string)
}

func recordFile(dir string) recordfile.File { return recordfile.File(filepath.Join(dir, recordName)) }

// readRecord returns the record in a group's directory, or nil if the group is not the copy of a
// machine. It changes no file.
func readRecord(dir string) (*record, error) {
	path, r := recordFile(dir), new(record)
	object, err := path.Read()
	if err == nil {
		err = path.Decode(object, r)
	}

	switch {
	case errors.Is(err, os.ErrNotExist):
		if _, err := checksFile(dir).Read(); errors.Is(err, os.ErrNotExist) {
			return nil, nil
		}
		err = fmt.Errorf("the group is the copy of a protected machine, but %s and its backup are missing", path)
	case err == nil && r.Version != recordVersion:
		err = fmt.Errorf("%s has version %d, but this build reads version %d", path, r.Version, recordVersion)
	}

	if err != nil {
		return nil, api.Advise(err, "the recovery points are not affected, but the volumes may hold part of a round. Put back the file if you can. "+
			"Otherwise, restore the group, and protect the machine again with --reuse")
	}

	return r, nil
}

// loadRecord is like readRecord, but first repairs a damaged file. Only the owner of the record may
// call it.
func loadRecord(home home) (*record, error) {
	_, _ = recordFile(home.dir).Load(home.files, home.reportRepair) // readRecord returns the same error, with advice
	return readRecord(home.dir)
}

func writeRecord(home home, r *record) error {
	return recordFile(home.dir).Write(home.files, r)
}
