package api

import "time"

// RetiredDays is the default time for which the recovery points of a retired machine are kept.
const RetiredDays = 7

// MachineRetire is the request to end the protection of a machine for good, and to free its space.
type MachineRetire struct {
	KeepDays *uint32 `json:"keep_days,omitempty" doc:"how long its recovery points are kept; absent: as requested before, or else 7 days or as long as they are locked"`
	DryRun   bool    `json:"dry_run,omitempty"`
}

// Retirement says what the retirement of a machine deletes, and when.
type Retirement struct {
	Machine  string    `json:"machine"`
	VMName   string    `json:"vm_name,omitempty" doc:"the name of its VM, if that differs"`
	GroupID  string    `json:"group_id" doc:"unlike a name, it never stands for another machine"`
	Gateway  string    `json:"gateway" doc:"it deletes its copy as soon as it is online; the machine's own disks are not changed"`
	Points   uint64    `json:"points" doc:"including the snapshots"`
	Bytes    int64     `json:"bytes" doc:"the space of the points on each node that has them"`
	KeepDays uint32    `json:"keep_days"`
	FreeAt   time.Time `json:"free_at" doc:"when the points are deleted; later if a clone uses one, or if the cluster was stopped while they were locked"`

	DeletedDisks []string `json:"deleted_disks,omitempty" doc:"standby files that are deleted at once, as NODE:PATH"`
	KeptDisks    []string `json:"kept_disks,omitempty" doc:"disks at the standby site that are not deleted: devices, exports, and those of a machine that has run there"`
}

// MachineTitle returns the name of a machine for people. vmName is the name of its VM if that
// differs, or else empty.
func MachineTitle(name, vmName string) string {
	if vmName == "" {
		return name
	}
	return name + " (VM " + vmName + ")"
}

// Title returns the machine's name, with that of its VM if it differs.
func (m MachineStatus) Title() string { return MachineTitle(m.Name, m.VMName) }
