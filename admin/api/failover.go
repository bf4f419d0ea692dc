package api

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/target/shell"
)

// The states of a Failover.
const (
	FailoverStandby = "standby" // the group's gateway still serves it
	FailoverMoved   = "moved"   // the group was cut over, so there is nothing to fail over
	FailoverFenced  = "fenced"  // the group is fenced, but this node has not released the disks
	FailoverDone    = "done"
)

// Failover describes the state from which the standby site would run a group, or is running it.
type Failover struct {
	Name    string  `json:"name" doc:"GATEWAY/GROUP"`
	ID      string  `json:"id" doc:"UUID of the group"`
	Gateway string  `json:"gateway"`
	Contact string  `json:"contact" doc:"with the gateway" enum:"unknown,heard,stopped,silent,moved,revoked"`
	State   string  `json:"state" enum:"standby,moved,fenced,done" doc:"moved: it was cut over; fenced: failed over at another node, or not to the end"`
	Point   Point   `json:"point" doc:"the point that the machine starts from, with its time; what was written after it is not on the disks"`
	Age     float64 `json:"age_seconds" doc:"age of that point"`

	Machine string        `json:"machine,omitempty" doc:"the name of its machine in the cluster"`
	Kind    string        `json:"machine_kind,omitempty" enum:"vm,server,other" doc:"absent: hosts attach the volumes"`
	Live    *MachinePlace `json:"live,omitempty" doc:"where the cluster has recorded the machine since its failover or cutover"`

	Served *Served `json:"served,omitempty" doc:"the gateway that serves the volumes at the standby site"`

	Unreadable uint64 `json:"unreadable_points,omitempty" doc:"the number of later points, which no node can read because of damage or a full disk"`
	Suspect    bool   `json:"suspect,omitempty" doc:"a later comparison found that the point may differ from the protected machine"`

	Disks   []Disk   `json:"disks" doc:"the disks from which the machines start, one for each volume"`
	Lacking []string `json:"lacking,omitempty" doc:"volumes without a disk that can be used"`
	Exempt  []string `json:"exempt,omitempty" doc:"of those, the volumes that need no standby disk; a failover continues without them"`
	Loss    Loss     `json:"loss" doc:"the writes that the disks do not contain"`
	Retired bool     `json:"retired,omitempty" doc:"the gateway no longer has the group"`

	Clone   *MigrationClone `json:"clone,omitempty" doc:"serves the volumes that have no entry in disks, and fills their new disks in the background"`
	Newest  Point           `json:"newest,omitzero" doc:"the newest point, if the machine starts from an earlier one"`
	Changed []string        `json:"changed_volumes,omitempty" doc:"volumes that were created, deleted or resized between the two points"`

	Journal  *JournalPoint `json:"journal,omitempty" doc:"the point that the time selects in the journal, if it was not assembled; a dry run checks the nearest stored point instead"`
	Coverage *Coverage     `json:"coverage,omitempty" doc:"for a point that was chosen by a time: whether it has all changes up to that time"`

	LostRanges VolumeRanges `json:"lost_ranges,omitempty" doc:"the known ranges of the point whose data is lost; the disks have, or will get, a marker text there"`
	Error      string       `json:"error,omitempty" doc:"why this node cannot read its record of the failover; the point and the disks are then unknown"`
}

// VolumeRange is a run of bytes in a volume.
type VolumeRange struct {
	Volume string `json:"volume"`
	Off    int64  `json:"off"`
	Len    int64  `json:"len"`
}

// VolumeRanges lists ranges of several volumes.
type VolumeRanges []VolumeRange

// Append adds ranges of one volume.
func (l VolumeRanges) Append(volume string, ranges ...Range) VolumeRanges {
	for _, r := range ranges {
		l = append(l, VolumeRange{volume, r.Off, r.Len})
	}
	return l
}

// Text names the first ranges, and counts the others.
func (l VolumeRanges) Text() string {
	var parts []string
	for _, r := range l[:min(len(l), 4)] {
		parts = append(parts, fmt.Sprintf("%d bytes at %d of volume %s", r.Len, r.Off, r.Volume))
	}
	if more := len(l) - len(parts); more > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(parts, ", ")
}

// FailoverList is the response of listFailovers.
type FailoverList struct {
	Items []Failover `json:"items"`
}

// FailoverRequest is the request for a failover.
type FailoverRequest struct {
	Group       string            `query:"group" required:"true" doc:"GATEWAY/GROUP, or its UUID"`
	Disks       map[string]string `query:"disk" doc:"VOLUME=PATH of one of its standby disks, or of a new one at this node; may be repeated"`
	Without     []string          `query:"without" doc:"a volume that gets no disk; may be repeated"`
	Force       bool              `query:"force" doc:"although the gateway is not known to be gone"`
	SkipCompare bool              `query:"skip_compare" doc:"do not read block devices and NBD exports as a whole first"`
}

// FailoverGroupsRequest is the request for a failover of several groups. All are checked before any
// is fenced.
type FailoverGroupsRequest struct {
	Groups      []string          `query:"group" required:"true" doc:"GATEWAY/GROUP, a group's UUID, or GATEWAY for all groups that it still has; may be repeated"`
	Disks       map[string]string `query:"disk" doc:"VOLUME=PATH of one of its standby disks, or of a new one at this node; may be repeated"`
	Without     []string          `query:"without" doc:"a volume that gets no disk; may be repeated"`
	Force       bool              `query:"force" doc:"although a gateway is not known to be gone"`
	SkipCompare bool              `query:"skip_compare" doc:"do not read block devices and NBD exports as a whole first"`
	DryRun      bool              `query:"dry_run" doc:"only check the request, and return the groups as they are"`

	At      string            `query:"at" doc:"name or end sequence of the recovery point to start from, instead of the newest"`
	Time    time.Time         `query:"time" doc:"RFC 3339; without at, or if there is no such point: the newest point that is not after it"`
	Points  map[string]string `query:"point" doc:"UUID=POINT: the point of one group, which takes precedence over at and time; may be repeated"`
	Instant bool              `query:"instant" doc:"serve volumes that have no usable standby disk from a clone; an earlier point is always served so"`
	Dir     string            `query:"dir" doc:"directory on this node for the files that a clone fills, unless disk names them"`

	Serve   bool   `query:"serve" doc:"have a gateway of the standby site serve and protect the volumes; GATEWAY then stands only for groups of attached volumes"`
	Gateway string `query:"gateway" doc:"with serve: that gateway; absent: one in the site of this node"`
}

// Blocking returns the volumes for which a failover needs a disk, or permission to continue without
// one.
func (f Failover) Blocking() []string {
	return slices.DeleteFunc(slices.Clone(f.Lacking), func(name string) bool { return slices.Contains(f.Exempt, name) })
}

// NeedsForce reports whether the group's machines may still be running, so that a failover must be
// forced.
func (f Failover) NeedsForce() bool {
	gone := f.Contact == GatewaySilent || f.Contact == GatewayStopped || f.Contact == GatewayRevoked
	return !gone && f.State != FailoverFenced && f.State != FailoverDone
}

// StartCommand returns the command that prints the machine on its new disks.
func (f Failover) StartCommand() string {
	return "weir migrate domain --failover " + shell.Word(f.Name) + " --name " + shell.Word(f.Name[strings.LastIndex(f.Name, "/")+1:])
}

// Arrival describes the group for the advice that follows a failover to plain disks.
func (f Failover) Arrival() Arrival {
	e := Elsewhere{From: f.Name, FailedOver: true, VM: f.Kind == SourceVM}
	if f.Kind != "" {
		e.Machine = f.Machine
	}
	if f.Live != nil {
		e.Node = f.Live.Node
	}
	return Arrival{Elsewhere: e, Start: f.StartCommand()}
}

// Destination returns the released disks in the form of a migration, because the steps that follow
// are the same for both.
func (f Failover) Destination() (m Migration) {
	for _, d := range f.Disks {
		m.Disks = append(m.Disks, MigrationDisk{ID: d.ID, Volume: d.Volume, Kind: d.Kind, Place: d.Place, Node: d.Node})
	}
	if f.Clone != nil {
		// The machine stays on the clone for as long as that is served, so that the node knows that
		// it is running, and so that no write bypasses the clone's checksums.
		m.Clone = new(*f.Clone)
		m.Clone.Filled = m.Clone.Filled && !slices.ContainsFunc(m.Clone.Volumes, func(v MigrationCloneVolume) bool { return v.Attach.NBD != "" })
	}
	return m
}
