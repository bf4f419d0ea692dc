package render

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/classes"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// Volumes prints a table of volumes.
func Volumes(p *output.Printer, list []api.Volume) {
	if len(list) == 0 {
		Advice(p, "", api.Step("no volumes yet; to create one, run", "weir volume create NAME 10G"))
		return
	}

	grouped := slices.ContainsFunc(list, func(v api.Volume) bool { return v.Group != api.DefaultGroup })
	row := func(cells ...any) {
		if !grouped {
			cells = slices.Delete(cells, 1, 2)
		}
		p.Row(cells...)
	}

	row("VOLUME", "GROUP", "SIZE", "WRITTEN", "READ", "CLASSES")
	for _, v := range list {
		written, read := output.USize(v.Host.WrittenBytes), output.USize(v.Host.ReadBytes)
		if v.GroupID != "" && v.Writes == "" { // at a provider, which sees no hosts
			written, read = "-", "-"
		}
		row(v.Name, p.Group(v.Group), output.Size(v.Size), written, read, classesText(v.Chunks))
	}
}

// classesText sums chunks by class.
func classesText(chunks []api.ChunkCount) string {
	var out []string
	for _, row := range classes.OfChunks(chunks) {
		if row.Changed > 0 {
			out = append(out, row.Name+" "+output.USize(row.Changed))
		}
	}
	if out == nil {
		return "-"
	}
	return strings.Join(out, ", ")
}

// FirstSyncText describes the progress of a first sync, and the time left if it is known.
func FirstSyncText(f *api.FirstSync) string {
	text := fmt.Sprintf("%s of %s sent (%d %%)", output.Size(f.TotalBytes-f.LeftBytes), output.Size(f.TotalBytes), 100*(f.TotalBytes-f.LeftBytes)/max(f.TotalBytes, 1))
	if f.Waits() {
		return text + ", waiting for its turn"
	}
	if f.SecondsLeft == 0 {
		return text + ", time left not known yet"
	}
	return fmt.Sprintf("%s at %s/s, about %s left", text, output.Size(int64(f.BytesPerSecond)), api.Age(max(f.SecondsLeft, 1)))
}

// Chunks prints a table of replicated bytes by class and encoding.
func Chunks(p *output.Printer, list []api.ChunkCount) {
	p.Row("CLASS", "ENCODING", "CHUNKS", "CONTENT", "ON THE WIRE")
	for _, c := range list {
		p.Row(classes.Name(c.Class), c.Encoding, c.Chunks, output.USize(c.Bytes), output.USize(c.WireBytes))
	}
}

// Disks prints a table of standby disks, with their errors and conflicts.
func Disks(p *output.Printer, list []api.Disk) {
	if len(list) == 0 {
		Advice(p, "", api.Step("no standby disks; to add one, run", "weir disk add VOLUME raw /path/to/disk.img"))
		return
	}

	p.Row("DISK", "VOLUME", "PLACE", "STATE", "DATA OF", "ID")

	for _, d := range list {
		state := d.State
		if d.Behind {
			state += ", lagging"
		}
		p.Row(d.Kind, d.Volume, d.Node+":"+d.Place, state, pointText(d.Point), d.ID)
		if d.Error != "" {
			p.Line("  %s", d.Error)
		}
		for _, r := range d.Conflict {
			p.Line("  changed by another program: %d bytes at %d", r.Len, r.Off)
		}
	}
}

// pointText returns the time of a recovery point, or its number if the daemon reports no time.
func pointText(p api.Point) string {
	if p.Time.IsZero() && p.End > 0 {
		return fmt.Sprint("point ", p.End)
	}
	return output.Time(p.Time)
}

// Nodes prints a table of the nodes of a cluster.
func Nodes(p *output.Printer, c api.Cluster) {
	p.Row("NODE", "ADDRESS", "PART", "ANSWERS", "PACKS")

	for _, n := range c.Nodes {
		part := "learner"
		switch {
		case n.Leader:
			part = "leader"
		case n.Voter:
			part = "voter"
		}

		answers := "no"
		if n.Reachable {
			answers = "yes"
		}

		p.Row(n.Name, n.Address, part, answers, fmt.Sprintf("%d (%s)", n.Packs, output.USize(n.PackBytes)))
	}
}

// SilenceText describes the alerts that a silence covers.
func SilenceText(s api.Silence) string {
	return cmp.Or(s.Rule, "every rule") + " of " + cmp.Or(s.Subject, "everything")
}

// Address is a labelled address of a daemon.
type Address struct{ Label, Value string }

// Addresses lists the addresses that a daemon listens on. For an NBD server without a TCP port, it
// lists the Unix sockets.
func Addresses(a api.Addresses) []Address {
	all := []Address{{"NBD", cmp.Or(a.NBD, a.NBDListeners)}, {"iSCSI", a.ISCSI}, {"provider", a.Provider}, {"page", a.Page}}
	return slices.DeleteFunc(all, func(l Address) bool { return l.Value == "" })
}
