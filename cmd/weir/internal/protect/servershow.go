package protect

import (
	"cmp"
	"strings"

	"github.com/weirstor/weir/appliance/protect/server"
	"github.com/weirstor/weir/appliance/protect/server/prepare"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/target/shell"
)

func showReport(p *output.Printer, r server.Report) {
	p.Row("kernel", r.Kernel)
	if len(r.SelfTest) > 0 {
		p.Row("change tracking", "works; tested in "+strings.Join(r.SelfTest, ", "))
	}
	if r.Bus != "" {
		p.Line("the copy\tboots with %s firmware and %s disks", r.Firmware, r.Bus)
	}
	if r.Prepared {
		p.Row("prepared", "yes")
	}

	p.Line("")
	p.Row("DISK", "SIZE", "MOUNTS", "PROTECTED")

	for _, d := range r.Disks {
		state := "-"
		if d.Protected {
			state = "yes"
		} else if d.Reason != "" {
			state = "no: " + d.Reason
		}
		p.Row(d.Device, output.Size(d.Size), output.OrDash(strings.Join(d.Mounts, " ")), state)
	}

	for _, w := range r.Warnings {
		p.Line("\nWarning: %s", w)
	}
}

func showInstalled(p *output.Printer, in server.Installed) {
	showReport(p, in.Report)
	if in.Unit == "" {
		p.Line("\nThe settings are stored, but this server has no systemd, so nothing is copied yet. Start the agent now and at every boot,\n" +
			"or restart it if it is running:\n  weir protect server --run")
		return
	}
	p.Line("\nThe agent is running as %s. To follow its progress, run on the gateway:\n  weir protect show %s", in.Unit, shell.Word(in.Machine))
}

func showRemoved(p *output.Printer, r server.Removed) {
	switch {
	case r.Warning != "":
		p.Line("The agent is removed, but the gateway could not be informed: %s\nRun this at the gateway:\n  weir protect stop %s", r.Warning,
			shell.Word(cmp.Or(r.Machine, "NAME")))
	case r.Copy:
		p.Line("The agent is removed. This machine is a copy of %s, so nothing has changed at the gateway.", r.Machine)
	case r.Machine == "":
		p.Line("This server has no agent.")
	default:
		p.Line("The agent is removed, and machine %s is no longer protected. Its recovery points and standby disks are kept.", r.Machine)
	}

	if r.Prepared && !r.Copy {
		p.Line("The files that let a copy boot remain. To remove them too, run:\n  weir protect server --unprepare")
	}
}

func showPrepared(p *output.Printer, r server.Prepared) {
	for _, path := range r.Files {
		p.Row("installed", path)
	}

	for _, image := range r.Rebuilt {
		p.Line("rebuilt\t%s; the original is %s", image.Path, image.Original)
	}

	p.Line("")
	p.Row("NAME", "IN THE COPY")
	for _, d := range r.Disks {
		p.Row(d.Name, "the virtio disk with the serial number "+d.Serial)
	}

	for _, c := range r.Cards {
		p.Row(c.Name, "the virtio card with the address "+c.MAC)
	}

	for _, w := range r.Warnings {
		p.Line("\nWarning: %s", w)
	}

	p.Line("\nThis server is prepared. Recovery points from before now are not. To undo it, run:\n  weir protect server --unprepare")
}

func showUnprepared(p *output.Printer, r prepare.Undone) {
	for _, path := range r.Removed {
		p.Row("removed", path)
	}
	for _, path := range r.Restored {
		p.Row("restored", path)
	}
	for _, path := range r.Kept {
		p.Line("kept\t%s; what was added to it does no harm, and its next rebuild drops it", path)
	}
	p.Line("This server is not prepared.")
}
