package protect

import (
	"cmp"
	"strings"

	"github.com/weirstor/weir/appliance/protect/server"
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
	p.Line("\nThe agent is running as %s. To follow its progress, run this at the gateway:\n  weir protect show %s", in.Unit, shell.Word(in.Machine))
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
}
