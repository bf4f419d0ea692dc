package restore

import (
	"fmt"
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/pointtime"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/target/shell"
)

func (r *command) show(p *output.Printer, v api.MachineRestored) {
	if v.DryRun {
		r.showPlan(p, v)
	} else {
		r.showResult(p, v)
	}
}

var actionTexts = map[api.RestoreAction]string{
	api.RestoreOverwrite: "overwritten",
	api.RestoreCreate:    "created",
	api.RestoreAttach:    "attached again and overwritten",
	api.RestoreDetach:    "detached and kept, because the point has no such disk",
	api.RestoreKeep:      "not changed",
}

func (r *command) showPlan(p *output.Printer, v api.MachineRestored) {
	title := v.Machine
	if v.Domain != v.Machine && r.request.As == "" {
		title = api.MachineTitle(v.Machine, v.Domain)
	}

	// A dry run stands in for a point of the journal with the nearest stored one.
	point, at := fmt.Sprintf("point %d", v.Point.End), v.Time
	if r.journal.Usable() {
		point, at = "the journal's point", r.journal.Time
	}

	when := pointtime.Zoned(at)
	if !r.asked.IsZero() {
		when += ", " + pointtime.Answer(at, r.asked, r.coverage)
	}

	p.Line("Machine %s will be restored to %s of %s.", title, point, when)

	overwrites := false
	for _, d := range v.Disks {
		text := actionTexts[d.Action]
		if d.SizeBefore != 0 && d.SizeBefore != d.Size {
			text += ", and resized from " + output.Size(d.SizeBefore) + " to " + output.Size(d.Size)
		}
		p.Row("  "+d.Name, output.OrDash(d.Image), text)
		overwrites = overwrites || d.Action == api.RestoreOverwrite
	}

	if v.Domain != "" && overwrites {
		p.Line("About %s will be written, plus whatever has changed since the last round.", output.Size(v.Written))
	} else if v.Domain != "" {
		p.Line("About %s will be written.", output.Size(v.Written))
	}

	switch {
	case r.request.As != "":
		p.Line("The new VM %s will have its network unplugged. The original is not changed.", v.Domain)
	case v.Created:
		p.Line("VM %s does not exist, and will be created with the hardware that is stored in the point.", v.Domain)
	case v.Running && r.request.Stop:
		p.Line("VM %s will be shut down, and powered off if that takes more than a minute.", v.Domain)
	case v.Running:
		p.Line("VM %s is running, so the restore needs --stop.", v.Domain)
	}

	if v.AdoptedFrom != "" && v.Domain == "" {
		p.Line("The server returns from the standby site, and this gateway will protect it again.")
	} else if v.AdoptedFrom != "" {
		p.Line("This gateway will take the machine over from gateway %s, and protect it as VM %s.", v.AdoptedFrom, v.Domain)
	}

	if r.request.Start {
		p.Line("The VM will be started afterwards.")
	}

	if v.Undo != "" {
		p.Line("A snapshot will keep the state before the restore.")
	} else if overwrites && r.request.As == "" {
		p.Line("The present state will not be saved.")
	}

	if len(v.Lost) > 0 {
		p.Line("warning: the point has no good copy of %s", v.Lost.Text())
	}

	for _, note := range v.Notes {
		p.Line("note: %s", note)
	}
}

func (r *command) showResult(p *output.Printer, v api.MachineRestored) {
	if v.Domain == "" {
		p.Line("The disks are restored: %s written. You can now boot the server from them.", output.Size(v.Written))
		if v.AdoptedFrom != "" {
			p.Line("Once it works, remove its copy at the standby site, and give it standby disks again.")
		}
	} else {
		start := shell.Join("virsh", "--connect", v.Libvirt, "start", v.Domain)
		if v.Libvirt == virt.SystemURI {
			start = shell.Join("virsh", "start", v.Domain)
		}

		state := "restored and verified"
		if v.CompareLater {
			state = "restored"
		}

		p.Line("VM %s is %s: %s written, %s received.", v.Domain, state, output.Size(v.Written), output.Size(v.Received))
		if v.Started {
			p.Line("It has been started.")
		} else {
			p.Line("%s", api.Step("To start it", start))
		}

		if v.CompareLater {
			p.Line("Only the changed blocks were read. The rest is compared in the background, and a difference raises an alert.")
		}
	}

	for _, disk := range v.Untracked {
		p.Line("warning: the storage or another program had changed disk %s. The restore has removed those changes, and the undo snapshot lacks them.", disk)
	}

	for _, x := range v.Lost {
		p.Line("warning: %s are lost, and now read as zeroes", api.VolumeRanges{x}.Text())
	}

	if v.Undo != "" {
		undo := []string{"weir", "restore", v.Machine, "--at", v.Undo}
		for _, disk := range r.disks {
			undo = append(undo, "--disk", disk)
		}
		for _, disk := range r.only {
			undo = append(undo, "--only", disk)
		}
		if v.Started {
			undo = append(undo, "--stop", "--start")
		}
		p.Line("%s", api.Step("To undo the restore", shell.Join(undo...)))
	}
}
