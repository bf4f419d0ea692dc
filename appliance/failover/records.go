package failover

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failover/serveorder"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/replicate/rpc"
)

// The records of a group. Each is a recordfile.File.
const (
	releasedFile = "released.json"
	lossFile     = "loss.json"
	cloneFile    = "clone.json"
	reservedFile = "reserved.json"
	filledSuffix = ".filled" // follows the name of a clone
)

// termFiles are the records that apply to one term.
var termFiles = []string{releasedFile, lossFile, cloneFile, reservedFile}

// released is a node's record of a failover, in DATA/failovers/GROUP/released.json. It is needed
// because the cluster forgets detached disks.
type released struct {
	Term  uint64     `json:"term"` // the term of the fence; the record applies to no other failover
	Disks []api.Disk `json:"disks"`
	Done  bool       `json:"done"` // all disks have been released by their nodes
}

// recordedLoss is what a failover has lost, in DATA/failovers/GROUP/loss.json. It is recorded at
// the fence, because later reports of the gateway describe a later time.
type recordedLoss struct {
	Term uint64   `json:"term"` // as in released
	Loss api.Loss `json:"loss"`
}

// cloneRecord is the clone on which a failover starts a machine, in
// DATA/failovers/GROUP/clone.json. It is stored before the clone is created. The files of a
// failover are specified in docs/dev/formats/recovery.md.
type cloneRecord struct {
	Term    uint64            `json:"term"` // as in released
	Name    string            `json:"name"`
	Point   api.Point         `json:"point"`
	Chosen  bool              `json:"chosen"` // an operator has chosen the point, so no standby disk is used
	Places  map[string]string `json:"places"` // by volume
	Without []string          `json:"without,omitempty"`
	Changed []string          `json:"changed,omitempty"` // see api.Failover
}

// filledRecord shows by its existence that a clone has filled its disks. The clone itself may be
// deleted then.
type filledRecord struct {
	Lost api.VolumeRanges `json:"lost,omitempty"`
}

// reservation lists the disks that only a gateway is to get, in DATA/failovers/GROUP/reserved.json.
type reservation struct {
	Term    uint64                  `json:"term"` // as in released, or the term of a cutover
	Disks   serveorder.Reservations `json:"disks,omitempty"`
	Filling serveorder.Reservations `json:"filling,omitempty"` // those that a clone is still writing
}

type record interface {
	released | recordedLoss | cloneRecord | filledRecord | reservation
}

func recordsDir(data string) string { return filepath.Join(data, "failovers") }

func (s standbySite) recordDir(g *rpc.GroupStatus) string {
	return filepath.Join(recordsDir(s.data), describe.UUID(g.GetGroup()))
}

func recordAt(dir, name string) recordfile.File { return recordfile.File(filepath.Join(dir, name)) }

// readRecord returns the zero value for a record that was never written.
func readRecord[T record](dir, name string) (rec T, _ error) {
	file := recordAt(dir, name)
	object, err := file.Read()
	if errors.Is(err, os.ErrNotExist) {
		return rec, nil
	}
	if err == nil {
		err = file.Decode(object, &rec)
	}

	if err != nil {
		return rec, api.Advise(fmt.Errorf("%w: the group is fenced, but its record does not show on which disks its machine runs: %w", api.ErrConflict, err),
			"%s", api.Step("its disks are unchanged; keep using them, because a new failover would lack what the machine has written. To find its clone, if it has one", "weir clone list"))
	}

	return rec, nil
}

func writeRecord[T record](files durable.Files, dir, name string, rec T) error {
	return recordAt(dir, name).Write(files, rec)
}

// repairRecord rewrites a damaged or missing file of a record from the other one.
func (s *Coordinator) repairRecord(dir, name string) error {
	_, err := recordAt(dir, name).Load(s.proc.Files, func(text string) { s.proc.Event("warning", "failover.repaired", text) })
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// prepareRecords creates the group's directory. Before the fence, all records in it belong to
// earlier failovers, so it removes the damaged ones, which would block this failover.
func (f *failover) prepareRecords() error {
	dir := f.site.recordDir(f.group)
	if err := f.proc.Files.MkdirAll(dir); err != nil || describe.FailedOver(f.group) {
		return err
	}

	for _, name := range termFiles {
		if _, err := recordAt(dir, name).Read(); errors.Is(err, recordfile.ErrDamaged) {
			if err := recordAt(dir, name).Remove(f.proc.Files); err != nil {
				return err
			}
		}
	}

	return nil
}

func isFilled(dir, clone string) bool {
	path := filepath.Join(dir, clone+filledSuffix)
	return exists(path) || exists(path+recordfile.BackupSuffix)
}

// recordedLoss returns the loss that this node has recorded for the group's current failover, if it
// has fenced the group.
func (s standbySite) recordedLoss(g *rpc.GroupStatus) (loss api.Loss, fencedHere bool) {
	rec, err := readRecord[recordedLoss](s.recordDir(g), lossFile)
	if err != nil || rec.Term == 0 || rec.Term != s.fenceTerm(g) {
		return api.Loss{}, false
	}
	return rec.Loss, true
}

// released returns this node's record of the group's current failover.
func (s standbySite) released(g *rpc.GroupStatus) (released, error) {
	if s.fenceTerm(g) == 0 {
		return released{}, nil
	}
	rec, err := readRecord[released](s.recordDir(g), releasedFile)
	if err != nil || rec.Term != s.fenceTerm(g) {
		return released{}, err
	}
	return rec, nil
}

// storedClone returns the record of the clone of the group's current failover, or nil.
func (s standbySite) storedClone(g *rpc.GroupStatus) (*cloneRecord, error) {
	if s.fenceTerm(g) == 0 {
		return nil, nil
	}
	rec, err := readRecord[cloneRecord](s.recordDir(g), cloneFile)
	if err != nil || rec.Term != s.fenceTerm(g) {
		return nil, err
	}
	return &rec, nil
}
