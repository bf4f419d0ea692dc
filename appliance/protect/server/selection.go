package server

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect/server/host"
	"github.com/weirstor/weir/target/shell"
)

// alternative is the advice for servers and disks that the agent cannot protect.
var alternative = api.Steps(api.Step("protect a virtual machine from its host with", "weir protect vm NAME"),
	"or mirror the disks to Weir volumes with weir-mirror")

func refOf(refs []diskRef, d host.Disk) (diskRef, bool) {
	if i := slices.IndexFunc(refs, func(r diskRef) bool { return r.is(d) }); i >= 0 {
		return refs[i], true
	}
	return diskRef{Device: d.Device, ID: d.ID}, false
}

// selection says which disks are protected.
type selection struct {
	Disks   []diskRef `json:"disks"`
	LeftOut []diskRef `json:"left_out,omitempty"` // disks that were present, and are therefore not reported as new
	Named   bool      `json:"named,omitempty"`    // the operator has named the disks
}

func (s selection) equal(other selection) bool {
	return slices.Equal(s.Disks, other.Disks) && slices.Equal(s.LeftOut, other.LeftOut) && s.Named == other.Named
}

// inventory is the storage of the server at one time.
type inventory struct {
	disks  []host.Disk
	mounts []host.Mount
}

func inspect(h host.Host) (inventory, error) {
	disks, err := h.Disks()
	if err != nil {
		return inventory{}, err
	}

	mounts, err := h.Mounts()
	for i, d := range disks {
		for _, m := range mounts {
			if m.Shared() && slices.Contains(m.Disks, d.Device) {
				disks[i].Refusal = fmt.Sprintf("other hosts write to its %s file system", m.Type)
			}
		}
	}

	return inventory{disks, mounts}, err
}

func refusal(d host.Disk) error {
	return api.Advise(fmt.Errorf("%w: disk %s cannot be protected, because %s", host.ErrUnsupported, d.Device, d.Refusal),
		"name only the other disks with --disk, or %s", alternative)
}

// choose selects the named disks. Without names it repeats an earlier choice by name, or else
// selects all ordinary disks. Disks that were protected before keep their names.
func (inv inventory) choose(h host.Host, paths []string, before selection) (selection, error) {
	var named []string
	for _, path := range paths {
		device := h.DeviceName(path)
		if device == "" {
			return selection{}, fmt.Errorf("%w: %s is not a block device", api.ErrInvalid, path)
		}

		if !slices.ContainsFunc(inv.disks, func(d host.Disk) bool { return d.Device == device }) {
			if below := h.DisksBelow(device); below[0] != device {
				return selection{}, api.Advise(fmt.Errorf("%w: %s is not a whole disk", api.ErrInvalid, path),
					"name the disks that hold it: --disk /dev/%s", strings.Join(below, " --disk /dev/"))
			}
			return selection{}, api.Advise(fmt.Errorf("%w: %s is not a physical or hypervisor disk", host.ErrUnsupported, path), "%s", alternative)
		}

		named = append(named, device)
	}

	before = inv.locate(h, before)
	s := selection{Named: len(named) > 0 || before.Named}
	for _, d := range inv.disks {
		ref, wanted := refOf(before.Disks, d)
		if len(named) > 0 {
			wanted = slices.Contains(named, d.Device)
		} else if !s.Named {
			wanted = wanted || d.Caution == ""
		}

		switch ref.Device = d.Device; {
		case !wanted:
			s.LeftOut = append(s.LeftOut, ref)
		case d.Refusal != "":
			return selection{}, refusal(d)
		default:
			ref.Name = cmp.Or(ref.Name, unusedName(d.Device, slices.Concat(before.Disks, s.Disks)))
			s.Disks = append(s.Disks, ref)
		}
	}

	if len(s.Disks) == 0 {
		return selection{}, api.Advise(fmt.Errorf("%w: this server has no disk that is protected by default", host.ErrUnsupported),
			"name its disks with --disk, or %s", alternative)
	}

	return inv.locate(h, s), nil
}

// unusedName returns the name for a disk that is protected for the first time.
func unusedName(device string, others []diskRef) string {
	name := device
	for n := 2; slices.ContainsFunc(others, func(r diskRef) bool { return r.Name == name }); n++ {
		name = fmt.Sprint(device, "-", n)
	}
	return name
}

// follow is like locate, and also adds the new ordinary disks, unless the operator has named the
// disks. While a disk is missing, it adds none, because a new one may be its replacement.
func (inv inventory) follow(h host.Host, s selection) selection {
	s = inv.locate(h, s)
	if _, err := inv.find(s); err != nil || s.Named {
		return s
	}

	for _, d := range inv.disks {
		if ref, known := refOf(slices.Concat(s.Disks, s.LeftOut), d); !known && d.Caution == "" && d.Refusal == "" {
			ref.Name = unusedName(d.Device, s.Disks)
			s.Disks = append(s.Disks, ref)
			s = inv.locate(h, s)
		}
	}

	return s
}

// find returns the selected disks, in the order of the selection.
func (inv inventory) find(s selection) ([]host.Disk, error) {
	var disks []host.Disk
	for _, ref := range s.Disks {
		i := slices.IndexFunc(inv.disks, ref.is)
		if i < 0 {
			return nil, fmt.Errorf("disk %s (%s) is missing from the server; attach it; %s", ref.Name, cmp.Or(ref.ID, "last seen as /dev/"+ref.Device),
				api.Step("or, to continue without it, on the server run", "weir protect server NAME"))
		}
		if inv.disks[i].Refusal != "" {
			return nil, errors.New("disk " + ref.Name + " can no longer be protected, because " + inv.disks[i].Refusal)
		}
		disks = append(disks, inv.disks[i])
	}

	return disks, nil
}

// covered returns how many of a file system's disks are among disks.
func covered(m host.Mount, disks []host.Disk) (n int) {
	for _, d := range disks {
		if slices.Contains(m.Disks, d.Device) {
			n++
		}
	}
	return n
}

// writableMounts returns the mount points of the writable file systems that have a part on disks.
func (inv inventory) writableMounts(disks []host.Disk) (paths []string) {
	for _, m := range inv.mounts {
		if m.Writable && covered(m, disks) > 0 {
			paths = append(paths, m.Path)
		}
	}
	return paths
}

// checkWhole returns an error if the disks have only a part of a mounted file system. Their copy
// would not be a recovery point.
func (inv inventory) checkWhole(h host.Host, machine string, disks []host.Disk) error {
	var devices []string
	for _, d := range disks {
		devices = append(devices, d.Device)
	}

	for _, m := range inv.mounts {
		n := covered(m, disks)
		if n == 0 || n == len(m.Disks) || !slices.ContainsFunc(m.Devices, func(device string) bool { return !h.HeldBy(device, devices) }) {
			continue
		}
		lacking := slices.DeleteFunc(slices.Clone(m.Disks), func(device string) bool { return slices.Contains(devices, device) })
		command := []string{"weir", "protect", "server", machine}
		for _, device := range slices.Concat(devices, lacking) {
			command = append(command, "--disk", "/dev/"+device)
		}
		return api.WithAdvice(fmt.Errorf("%w: the file system %s also lies on %s, which is not protected, so its copy would be unusable",
			api.ErrConflict, m.Path, strings.Join(lacking, ", ")), api.Step("to protect all its disks, run on the server", shell.Join(command...)))
	}

	return nil
}

// uncopied describes the disks that are not protected, although the operator has not left them out
// by naming the others.
func (inv inventory) uncopied(s selection) (texts []string) {
	decided := s.Disks
	if s.Named {
		decided = slices.Concat(s.Disks, s.LeftOut)
	}

	for _, d := range inv.disks {
		if _, known := refOf(decided, d); !known && !d.IsMedium() {
			why := cmp.Or(d.Refusal, d.Caution, "it is new, and the disks were named")
			texts = append(texts, api.Step(fmt.Sprintf("Disk %s is not protected, because %s. On the server, repeat the command "+
				"with --disk for each disk that you want", d.Device, why), "weir protect server NAME --disk DISK"))
		}
	}

	return texts
}

// gaps describes the file systems that the recovery points hold in part, although checkWhole
// accepts them.
func (inv inventory) gaps(disks []host.Disk) (warnings []string) {
	for _, m := range inv.mounts {
		if n := covered(m, disks); n > 0 && n < len(m.Disks) {
			warnings = append(warnings, fmt.Sprintf("The file system %s is in a RAID array of the disks %s. The copy lacks those that are not protected.",
				m.Path, strings.Join(m.Disks, ", ")))
		}
	}

	return warnings
}
