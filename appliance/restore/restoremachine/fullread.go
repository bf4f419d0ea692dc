package restoremachine

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/restore/vmrestore"
)

// situation has the facts that decide which disks a restore reads in full.
type situation struct {
	compareFirst bool
	incomplete   bool // an earlier restore has not written everything
	damaged      bool // an earlier restore has missed damage
	saves        bool // an undo snapshot is taken
	running      bool
	takenOver    bool
	serverCopy   bool // the rounds know its disks by other names
	haltError    error
}

func (q *request) situation() situation {
	return situation{
		compareFirst: q.CompareFirst,
		incomplete:   q.plan.Guarded || q.record.Torn,
		damaged:      len(q.damaged) > 0,
		saves:        q.save,
		running:      q.plan.Running,
		takenOver:    q.record.Target.Returned,
		haltError:    q.plan.HaltError,
		serverCopy:   len(q.machine.source.Names) > 0,
	}
}

// whyNoBaseline returns why the restore cannot rely on its undo snapshot for the content of the
// images, or "".
func (s situation) whyNoBaseline() string {
	switch {
	case s.damaged:
		return "an earlier restore has missed damage"
	case s.compareFirst:
		return "--compare-first asks for that"
	case s.incomplete:
		return "an earlier restore is not complete"
	case s.serverCopy:
		return "the VM is the copy of a physical server"
	case !s.saves:
		return "without an undo snapshot, their content is not known"
	}

	return ""
}

// verifiesRunning reports whether the VM is compared with its copy before it stops. Known damage is
// not worth saving.
func (s situation) verifiesRunning() bool { return s.running && s.compareFirst && !s.damaged }

// fullReadNotes describes each pass over whole disks, with its reason and its duration. untracked
// says why the next round needs one.
func (s situation) fullReadNotes(readings []vmrestore.Reading, untracked string) (notes []string) {
	note := func(what, state string, bytes int64, reason string) {
		if reason != "" && bytes > 0 {
			notes = append(notes, fmt.Sprintf("%s in full while the VM %s, which takes %s: %s", what, state, describe.ReadTime(bytes), reason))
		}
	}

	var total, skipped int64
	for _, r := range readings {
		total += r.Bytes
		switch {
		case s.whyNoBaseline() != "":
		case r.Gap == "":
			skipped += r.Bytes
		default:
			note("disk "+r.Disk+" is compared", "is off", r.Bytes, r.Gap)
		}
	}

	note("the disks are compared", "is off", total, s.whyNoBaseline())

	const saving = "the undo snapshot reads the disks"
	switch {
	case !s.saves:
	case s.haltError != nil:
		note(saving, "is off", total, s.haltError.Error())
	case s.takenOver:
		note(saving, "is off", total, "this gateway has not read them yet")
	case s.verifiesRunning():
		note(saving, "still runs", total, s.whyNoBaseline())
	case s.running:
		note(saving, "still runs", total, untracked)
	default:
		note(saving, "is off", total, untracked)
	}

	if skipped > 0 {
		notes = append(notes, "if the storage itself may have damaged the disks, use --compare-first. With it, or if nothing has changed since the point, "+
			"the whole disks are compared before the VM may start, which takes "+describe.ReadTime(skipped))
	}

	return notes
}

// noteFullReads adds the fullReadNotes to a preview.
func (s *Service) noteFullReads(ctx context.Context, q *request) error {
	newest, err := q.machine.newestPoint(ctx)
	if err != nil {
		return err
	}
	notes := q.situation().fullReadNotes(q.plan.Readings(q.baselineAt(newest)), s.vms.WhyFullRead(ctx, q.record.Machine))
	q.result.Notes = append(q.result.Notes, notes...)
	return nil
}

func (q *request) baselineAt(p vmrestore.Point) vmrestore.Baseline {
	return vmrestore.Baseline{Point: p, Halted: q.halts(), Starts: q.Start}
}
