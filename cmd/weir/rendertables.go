package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

func showVolumes(p *printer, list []api.Volume) {
	if len(list) == 0 {
		p.line("no volume yet; make one with: weir volume create NAME 10G")
		return
	}
	grouped := slices.ContainsFunc(list, func(v api.Volume) bool { return v.Group != api.DefaultGroup })
	row := func(cells ...any) {
		if !grouped {
			cells = slices.Delete(cells, 1, 2)
		}
		p.row(cells...)
	}
	row("VOLUME", "GROUP", "SIZE", "WRITTEN", "READ", "CLASSES")
	for _, v := range list {
		written, read := usize(v.Host.WrittenBytes), usize(v.Host.ReadBytes)
		if v.GroupID != "" && v.Writes == "" { // at a provider, which sees no hosts
			written, read = "-", "-"
		}
		row(v.Name, v.Group, size(v.Size), written, read, classes(v.Chunks))
	}
}

// classes sums chunks by class.
func classes(chunks []api.ChunkCount) string {
	var order []string
	sum := make(map[string]uint64)
	for _, c := range chunks {
		if _, seen := sum[c.Class]; !seen {
			order = append(order, c.Class)
		}
		sum[c.Class] += c.Bytes
	}
	var out []string
	for _, class := range order {
		if sum[class] > 0 {
			out = append(out, class+" "+usize(sum[class]))
		}
	}
	if out == nil {
		return "-"
	}
	return strings.Join(out, ", ")
}

// firstSync says how far a first sync is, and for how long it will go on if that is known.
func firstSync(f *api.FirstSync) string {
	text := fmt.Sprintf("%s of %s sent (%d %%)", size(f.TotalBytes-f.LeftBytes), size(f.TotalBytes), 100*(f.TotalBytes-f.LeftBytes)/max(f.TotalBytes, 1))
	if f.SecondsLeft == 0 {
		return text + ", time left not known yet"
	}
	return fmt.Sprintf("%s at %s/s, %s left at that rate", text, size(int64(f.BytesPerSecond)), lag(f.SecondsLeft))
}

func showChunks(p *printer, list []api.ChunkCount) {
	p.row("CLASS", "ENCODING", "CHUNKS", "CONTENT", "ON THE WIRE")
	for _, c := range list {
		p.row(c.Class, c.Encoding, c.Chunks, usize(c.Bytes), usize(c.WireBytes))
	}
}

func showDisks(p *printer, list []api.Disk) {
	if len(list) == 0 {
		p.line("no disk follows a volume; add one with: weir disk add VOLUME raw /path/to/disk.img")
		return
	}
	p.row("DISK", "VOLUME", "PLACE", "STATE", "POINT", "ID")
	for _, d := range list {
		state := d.State
		if d.Behind {
			state += ", lagging"
		}
		p.row(d.Kind, d.Volume, d.Node+":"+d.Place, state, d.Point.End, d.ID)
		if d.Error != "" {
			p.line("  %s", d.Error)
		}
		for _, r := range d.Conflict {
			p.line("  changed by somebody else: %d bytes at %d", r.Len, r.Off)
		}
	}
}

func showNodes(p *printer, c api.Cluster) {
	p.row("NODE", "ADDRESS", "PART", "ANSWERS", "PACKS")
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
		p.row(n.Name, n.Address, part, answers, fmt.Sprintf("%d (%s)", n.Packs, usize(n.PackBytes)))
	}
}

func describeSilence(s api.Silence) string {
	return cmp.Or(s.Rule, "every rule") + " of " + cmp.Or(s.Subject, "everything")
}
