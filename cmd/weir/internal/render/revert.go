package render

import (
	"cmp"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/pointtime"
	"github.com/weirstor/weir/admin/question"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/target/shell"
)

// RevertLine returns the command that reverts a volume, or all volumes of its group, to a point.
type RevertLine func(volume, point string, all bool) string

// Revert prints the result of a revert or of its dry run. now is the cluster's time.
func Revert(p *output.Printer, in api.RevertRequest, v api.Revert, now time.Time, undo RevertLine) {
	did := "reverted"
	if v.DryRun {
		did = "would revert"
	}

	// A dry run stands in for a point of the journal with the nearest stored one.
	number := fmt.Sprint(v.To.Point.End)
	point, at := "point "+cmp.Or(v.To.Name, number), v.To.Time
	if v.To.Journal.Usable() {
		point, at = "the journal's point", v.To.Journal.Time
	}

	age := fmt.Sprintf("%s ago", now.Sub(at).Round(time.Second))
	if !in.Time.IsZero() && v.To.Name != in.Point && number != in.Point {
		age += ", " + pointtime.Answer(at, in.Time, v.To.Coverage)
	}

	p.Line("%s to %s of %s, %s", did, point, pointtime.Zoned(at), age)
	for _, effect := range question.RevertEffects(in, v) {
		p.Line("  %s", effect)
	}
	if v.DryRun && v.Backlog != nil {
		adviseOnBacklog(p, v.Backlog)
	}

	for _, d := range v.Disks {
		p.Line("  standby disk %s is up to date", d.Place)
	}

	if v.To.Journal != nil {
		p.Line("note: %s", JournalNote(*v.To.Journal, nil))
	}

	for _, w := range v.Warnings {
		p.Line("note: %s", w)
	}

	if v.Uncommitted && len(v.Volumes) > 0 {
		Advice(p, "", api.Step("hosts may attach now; the standby site does not have the revert yet; to wait for it", "weir wait "+shell.Word(v.Volumes[0].Name)))
	}

	for _, x := range v.Volumes {
		if v.Before == "" || x.Deleted {
			continue
		}
		if len(v.Volumes) > 1 && len(v.Others) == 0 {
			Advice(p, "", api.Step("to undo it", undo(x.Name, v.Before, true)))
			return
		}
		Advice(p, "", api.Step("to undo it", undo(x.Name, v.Before, false)))
	}
}

// JournalNote describes a point of the journal that was not assembled, in the output of a dry run
// or for an unusable point. c is nil if the output has already said what the point lacks.
func JournalNote(j api.JournalPoint, c *api.Coverage) string {
	if !j.Usable() {
		return j.Text(time.Local)
	}

	note := "this preview shows a stored point; without --dry-run, " + j.Text(time.Local)
	if c != nil {
		note += ". The point of the journal is " + pointtime.Answer(j.Time, c.Asked, c)
	}
	return note
}

// adviseOnBacklog says how to revert if keeping the present state is impossible or slow.
func adviseOnBacklog(p *output.Printer, b *api.RevertBacklog) {
	switch {
	case b.Quota.Full:
		p.Line("note: the quota is full, so unsent writes cannot be kept; raise the quota, or revert with --no-undo")
	case b.Overflow || b.Seconds >= time.Minute.Seconds():
		p.Line("note: a revert first sends the unsent writes; --no-undo skips that, and loses those to the reverted volumes")
	}
}
