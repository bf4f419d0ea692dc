package render

import (
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// LeftoversText describes a machine whose protection has ended, but whose source may not be clean
// yet.
const LeftoversText = "The protector has not yet confirmed that the source is clean. It removes its change tracking as soon as it can."

// Protections prints one row for each protected machine, and then what needs attention.
func Protections(p *output.Printer, list []api.Protection) {
	p.Row("MACHINE", "KIND", "STATE", "NEWEST POINT", "STANDBY")
	for _, m := range list {
		p.Row(api.MachineTitle(m.Machine, m.VMName), m.Kind, m.StateText(), m.PointText(), m.StandbyState)
	}
	for _, m := range list {
		for _, problem := range m.Problems() {
			p.Line("  %s: %s", m.Machine, problem)
		}
	}
}

// Protection prints the details of a protected machine.
func Protection(p *output.Printer, m api.Protection) {
	p.Row("machine", api.MachineTitle(m.Machine, m.VMName))
	p.Row("state", m.StateText())
	if m.Reason != "" {
		p.Line("reason\t%s", m.Reason)
	}
	if m.Source != "" {
		p.Row("source", m.Source)
	}

	p.Row("interval", seconds(m.Every))
	if m.Point != nil {
		p.Row("newest point", output.Time(m.Point.Time)+", "+m.PointText())
	} else {
		p.Row("newest point", m.PointText())
	}

	if m.FirstCopy != nil {
		p.Line("first copy\t%s", FirstSyncText(m.FirstCopy))
	}
	if r := m.Round; r != nil {
		p.Line("open round\tsince %s: %s of %s read, %s sent", output.Time(r.Began), output.Size(r.Done), output.Size(r.Total), output.Size(r.Written))
	}

	if r := m.Last; r != nil {
		consistency := "crash-consistent"
		if r.Application {
			consistency = "application-consistent"
		}
		p.Line("last round\t%s sent in %s, %s", output.Size(r.Written), seconds(r.Seconds), consistency)
	}

	if m.Kind == api.SourceVM && m.LocalCopy != "" {
		p.Row("local copy", LocalCopy(m.LocalCopy))
	}

	if !m.Compared.IsZero() {
		p.Line("compared\tevery block since %s; repeated within %s", output.Time(m.Compared), api.Age(m.CompareEvery))
	} else if m.CompareEvery > 0 {
		p.Row("compared", "not yet in full")
	}

	for _, s := range m.Suspect {
		p.Line("suspect points\t%s", s.Text())
	}

	p.Row("standby disks", m.StandbyState)
	for _, w := range m.Warnings {
		p.Line("warning\t%s", w)
	}

	for _, w := range m.CopyWarnings {
		p.Line("note\t%s", w)
	}

	if m.Leftovers {
		p.Line("warning\t%s", LeftoversText)
	}
	if len(m.Disks) == 0 {
		return
	}

	p.Line("")
	p.Row("DISK", "SIZE", "VOLUME", "STANDBY DISK")

	for _, d := range m.Disks {
		if d.Removed {
			d.Name += " (removed)"
		}
		p.Row(d.Name, output.Size(d.Size), d.Volume, output.OrDash(d.Standby))
	}
}

func seconds(s float64) string {
	return time.Duration(s * float64(time.Second)).Round(time.Millisecond).String()
}

// LocalCopy explains a value of api.Protection.LocalCopy.
func LocalCopy(mode string) string {
	switch mode {
	case api.LocalCopyNone:
		return "none; the gateway keeps only hashes"
	case api.LocalCopyRefilling:
		return "being read from the VM"
	}
	return mode
}
