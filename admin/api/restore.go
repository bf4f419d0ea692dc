package api

import (
	"strings"
	"time"
)

// MachineRestore asks a gateway to put the disks of one of its VMs back to a recovery point.
type MachineRestore struct {
	Point     string `json:"point" doc:"name or end sequence"`
	Digest    string `json:"digest,omitempty" doc:"the point's digest, which distinguishes points that have the same end"`
	As        string `json:"as,omitempty" doc:"create a VM of this name with its network unplugged, and leave the original unchanged"`
	Directory string `json:"directory,omitempty" doc:"for new images; absent: that of the VM's first disk, or else libvirt's pool default"`
	Stop      bool   `json:"stop,omitempty" doc:"shut the VM down if it runs, and power it off after a minute"`
	NoUndo    bool   `json:"no_undo,omitempty" doc:"do not save the present state as a snapshot"`
	Salvage   bool   `json:"salvage,omitempty" doc:"write zeroes in place of the blocks that the point has lost"`
	DryRun    bool   `json:"dry_run,omitempty" doc:"only describe the restore"`
	Confirm   string `json:"confirm,omitempty" doc:"the confirmation from a dry run, if that has returned one"`

	Only    string `json:"only,omitempty" doc:"restore only these disks, separated by commas, such as vdb,vdc"`
	Start   bool   `json:"start,omitempty" doc:"start the VM afterwards"`
	Libvirt string `json:"libvirt,omitempty" doc:"URI of the daemon, for a machine that this gateway does not protect yet"`

	Quick        bool `json:"quick,omitempty" doc:"rely on change tracking, and compare the whole disks only after the VM may start"`
	CompareFirst bool `json:"compare_first,omitempty" doc:"compare the whole disks before the VM may start, even with quick; that is the default"`
}

// OnlyDisks returns the names in Only. That field is not a slice, because programs may compare
// requests with ==.
func (r MachineRestore) OnlyDisks() []string {
	return strings.Fields(strings.ReplaceAll(r.Only, ",", " "))
}

// RestoreAction is what a restore does with a disk.
type RestoreAction string

// The actions of a restore.
const (
	RestoreOverwrite RestoreAction = "overwrite" // the differences are written to its image
	RestoreCreate    RestoreAction = "create"    // it gets a new image
	RestoreAttach    RestoreAction = "attach"    // an earlier restore has detached its image, which is attached again
	RestoreDetach    RestoreAction = "detach"    // the point lacks it; its image is kept
	RestoreKeep      RestoreAction = "keep"      // it is left as it is
)

// RestoredDisk is a disk in a restore.
type RestoredDisk struct {
	Name       string        `json:"name" doc:"such as vda; nvram for the UEFI variables"`
	Action     RestoreAction `json:"action" enum:"overwrite,create,attach,detach,keep"`
	Image      string        `json:"image,omitempty"`
	Format     string        `json:"format,omitempty"`
	Size       int64         `json:"size_bytes,omitempty" doc:"after the restore"`
	SizeBefore int64         `json:"size_before_bytes,omitempty"`
}

// MachineRestored describes a restore that is complete or, after a dry run, planned.
type MachineRestored struct {
	Machine  string         `json:"machine"`
	Domain   string         `json:"domain,omitempty" doc:"the VM's name in libvirt"`
	Libvirt  string         `json:"libvirt,omitempty"`
	Point    Point          `json:"point"`
	Time     time.Time      `json:"time" doc:"of the point"`
	DryRun   bool           `json:"dry_run,omitempty"`
	Running  bool           `json:"running,omitempty" doc:"the VM was running, so the restore needs stop"`
	Created  bool           `json:"created,omitempty" doc:"the VM is defined from the hardware that is stored with the point"`
	Disks    []RestoredDisk `json:"disks"`
	Undo     string         `json:"undo,omitempty" doc:"the snapshot of the state before the restore; its name may differ from that in a dry run"`
	Written  int64          `json:"written_bytes" doc:"in a dry run, an estimate from the newest point"`
	Received int64          `json:"received_bytes" doc:"compressed data from the provider"`
	Lost     VolumeRanges   `json:"lost,omitempty" doc:"the ranges of which the point has no good copy"`
	Notes    []string       `json:"notes,omitempty"`

	Confirmation string `json:"confirmation,omitempty" doc:"the notes list resources of the host that a definition from the cluster names; to accept them, send this value as confirm"`

	Started     bool   `json:"started,omitempty"`
	AdoptedFrom string `json:"adopted_from,omitempty" doc:"the gateway from which this one takes the machine over"`

	Compared     int64 `json:"compared_bytes,omitempty" doc:"how much of the images was compared with the point"`
	CompareLater bool  `json:"compare_later,omitempty" doc:"the restore has relied on change tracking, and the rest of the disks is compared in the background"`

	Untracked []string `json:"untracked,omitempty" doc:"the disks on which the restore has removed changes that were not tracked, and that the undo snapshot lacks"`
}
