package restoremachine

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/transfer/vmrestore"
)

// noteFullReads adds a note to a preview for each pass over whole disks, with its reason and its duration.
func (s *Service) noteFullReads(ctx context.Context, q *request) error {
	newest, err := q.machine.newestPoint(ctx)
	if err != nil {
		return err
	}
	note := func(what, state string, bytes int64, reason string) {
		if reason != "" && bytes > 0 {
			q.result.Notes = append(q.result.Notes, fmt.Sprintf("%s in full while the VM %s, which takes %s: %s", what, state, describe.ReadTime(bytes), reason))
		}
	}
	var total int64
	for _, r := range q.plan.Readings(q.baselineAt(newest)) {
		if total += r.Bytes; q.whyNoBaseline() == "" {
			note("disk "+r.Disk+" is compared", "is off", r.Bytes, r.Gap)
		}
	}
	note("the disks are compared", "is off", total, q.whyNoBaseline())
	const saving = "the undo snapshot reads the disks"
	switch {
	case !q.save:
	case q.plan.HaltError != nil:
		note(saving, "is off", total, q.plan.HaltError.Error())
	case q.record.Target.Returned:
		note(saving, "is off", total, "this gateway has not read them yet")
	case q.plan.Running && q.CompareFirst:
		note(saving, "still runs", total, q.whyNoBaseline())
	case q.plan.Running:
		note(saving, "still runs", total, s.vms.WhyFullRead(ctx, q.record.Machine))
	default:
		note(saving, "is off", total, s.vms.WhyFullRead(ctx, q.record.Machine))
	}
	return nil
}

// whyNoBaseline returns why the restore cannot rely on its undo snapshot for the content of the images, or "".
func (q *request) whyNoBaseline() string {
	switch {
	case q.CompareFirst:
		return "--compare-first asks for that"
	case q.plan.Guarded || q.record.Torn:
		return "an earlier restore is not complete"
	case !q.save:
		return "without an undo snapshot, their content is not known"
	}
	return ""
}

func (q *request) baselineAt(p vmrestore.Point) vmrestore.Baseline {
	return vmrestore.Baseline{Point: p, Halted: q.halts(), Shared: q.machine.foreignRuns() != 0}
}
