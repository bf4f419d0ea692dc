package outcome

import (
	"fmt"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// storage describes the calls for volumes, groups and standby disks.
func storage() []describer {
	return []describer{
		call(calls.CreateVolume, func(_ calls.With[api.VolumeCreate], v api.Volume) Outcome { return newVolume(v) }),
		job(calls.ImportVolume, newVolume),
		setting(calls.ResizeVolume, func(_ calls.ToVolume[api.VolumeResize], v api.Volume) Outcome {
			return say(OK, "Volume %s has grown to %s. Hosts see it after a rescan.", v.Name, size(v.Size))
		}),
		call(calls.DeleteVolume, func(in calls.DeleteVolumeIn, _ calls.None) Outcome {
			return say(OK, "Volume %s is deleted.", in.Volume)
		}),
		job(calls.MoveVolume, volumeMoved),
		call(calls.SetAccess, func(in calls.ToVolume[api.Access], a api.Access) Outcome {
			return say(OK, "The access rules of volume %s are saved.", in.Volume).but(a.Warning)
		}),
		call(calls.ForgetHosts, func(_ api.ForgetHostsRequest, out api.ForgottenHosts) Outcome {
			if len(out.Hosts) == 0 {
				return say(Unchanged, "Nothing was changed, because no host is disconnected any more.")
			}
			return say(OK, "Weir has forgotten %s.", english.Plural(len(out.Hosts), "disconnected host", ""))
		}),
		setting(calls.SetWrites, func(_ calls.ToVolume[api.Writes], w api.Writes) Outcome {
			return say(OK, "Writes are %s from now on.", w.Writes)
		}),
		setting(calls.SetPackaging, func(_ calls.ToVolume[api.Packaging], p api.Packaging) Outcome {
			return say(OK, "The sensitivity is %s from the next epoch on.", p.Sensitivity)
		}),

		call(calls.CreateGroup, func(_ calls.With[api.GroupCreate], g api.Group) Outcome {
			return say(OK, "Group %s is created.", g.Name).link("Show the group", pagePath("groups", g.Name))
		}),
		call(calls.DeleteGroup, func(in calls.OfGroup, _ calls.None) Outcome {
			return say(OK, "Group %s is deleted.", in.Group)
		}),
		call(calls.ChangeGroup, groupChanged),
		setting(calls.SetGroupMode, func(_ calls.ToGroup[api.GroupMode], m api.GroupMode) Outcome {
			if m.Degraded {
				return say(Warning, "The mode is %s, but flushes do not wait for the provider until it keeps up.", m.Mode)
			}
			return say(OK, "The mode is %s.", m.Mode)
		}),
		call(calls.SetLimit, func(_ calls.With[api.LimitChange], l api.Link) Outcome {
			if l.Local && l.Limit != nil {
				return limit(l.Limit).but("the node runs on this computer, so the limit does not apply to it")
			}
			return limit(l.Limit)
		}),

		call(calls.AddDisk, func(_ calls.With[api.DiskAdd], d api.Disk) Outcome { return standbyDisk(d) }),
		call(calls.ChooseDisk, func(_ calls.ToVolume[api.DiskChoice], d api.Disk) Outcome { return standbyDisk(d) }),
		call(calls.DetachDisk, func(calls.DetachDiskIn, calls.None) Outcome { return say(OK, "The disk is detached.") }),
		job(calls.Scrub, scrubbed),
		job(calls.Verify, verified),
	}
}

func newVolume(v api.Volume) Outcome {
	return say(OK, "Volume %s is created.", v.Name).link("Show the volume", pagePath("volumes", v.Name))
}

func volumeMoved(m api.VolumeMoved) Outcome {
	if m.From == "" {
		return say(Unchanged, "Nothing was changed, because volume %s was already in group %s.", m.Volume.Name, m.Volume.Group)
	}
	moved := say(OK, "Volume %s is in group %s. Its earlier points stay with group %s.", m.Volume.Name, m.Volume.Group, m.From)
	return moved.but(m.Warnings...)
}

func groupChanged(in calls.ToGroup[api.GroupChange], g api.Group) Outcome {
	switch {
	case in.Body.Limit != nil:
		return limit(g.Limit)
	case in.Body.Standby != nil:
		return say(OK, "The standby policy is %s.", g.Standby.Mode)
	}

	out := say(OK, "The weight is %d.", g.Weight)
	if g.ObjectiveSeconds > 0 {
		out = out.and("The RPO is %g s.", g.ObjectiveSeconds)
	}
	if g.Rates.Throttle {
		out = out.and("Hosts are throttled while the group lags.")
	}
	return out
}

func limit(l *api.Limit) Outcome {
	if l == nil {
		return say(OK, "There is no bandwidth limit.")
	}
	return say(OK, "The bandwidth limit is “%s”. In force now: %s.", l.Schedule, l.InForce)
}

// standbyDisk states what is so, because adding a disk that the volume already has is no error.
func standbyDisk(d api.Disk) Outcome {
	has := say(OK, "Volume %s has the standby disk %s.", d.Volume, d.Place)
	switch {
	case d.Error != "":
		return has.but(d.Error)
	case d.State == "conflict", d.State == "failed":
		return has.but("its state is " + d.State)
	case d.State == "clean" && !d.Behind:
		return has.and("It is up to date.")
	}
	return has.and("It is being written.")
}

func scrubbed(r api.ScrubResult) Outcome {
	var repaired uint64
	var faults []string
	for _, n := range r.Nodes {
		repaired += n.Repaired + n.Mended + n.DisksRepaired
		if n.Error != "" {
			faults = append(faults, fmt.Sprintf("node %s was not read: %s", n.Node, n.Error))
		}
		if damages := len(n.Damages) + int(n.Omitted); damages > 0 {
			faults = append(faults, fmt.Sprintf("node %s has %s", n.Node, english.Plural(damages, "damaged range", "")))
		}
		if n.DisksFailed > 0 {
			faults = append(faults, fmt.Sprintf("node %s has %s", n.Node, english.Plural(int(n.DisksFailed), "faulty standby disk", "")))
		}
		if n.JournalDamaged > 0 {
			faults = append(faults, fmt.Sprintf("node %s has removed damaged points from its journal", n.Node))
		}
	}

	for _, v := range r.Volumes {
		if v.LostBytes > 0 {
			faults = append(faults, fmt.Sprintf("%s of volume %s are lost", size(v.LostBytes), v.Volume))
		}
	}

	out := say(OK, "The scrub has finished, and the stored data is sound.")
	if !r.Sound {
		out = say(Failed, "The scrub has found damage, or could not read everything.")
	}
	if repaired > 0 {
		out = out.and("It has repaired %s.", size(int64(repaired)))
	}
	return out.but(faults...).but(r.Clones...)
}

func verified(r api.VerifyResult) Outcome {
	var faults []string
	note := func(subject string, equal bool, failure string) {
		if failure != "" {
			faults = append(faults, subject+": "+failure)
		} else if !equal {
			faults = append(faults, subject+" differs")
		}
	}

	for _, v := range r.Volumes {
		note("volume "+v.Volume, v.Equal, v.Error)
	}
	for _, d := range r.Disks {
		note("standby disk "+d.Disk.Place, d.Equal, "")
	}
	for _, m := range r.Machines {
		note("machine "+m.Machine, m.Equal, m.Error)
	}

	switch {
	case !r.Equal:
		return say(Failed, "The verification has found differences, or could not compare everything.").but(faults...)
	case len(r.Volumes)+len(r.Disks)+len(r.Machines) == 0:
		return say(Unchanged, "There is nothing to verify.")
	}
	return say(OK, "The verification has finished, and found no difference.").but(faults...)
}
