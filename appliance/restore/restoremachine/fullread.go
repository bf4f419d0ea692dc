package restoremachine

import (
	"context"
	"fmt"
	"slices"

	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/restore/vmrestore"
)

// notQuick is the reason for the full read of an ordinary restore.
const notQuick = "the storage or another program may have changed them unnoticed"

// situation has the facts that decide which disks a restore reads in full.
type situation struct {
	quick      bool // the user accepts the change tracking as the only evidence
	compared   bool // the disks are, or will be, compared with their copy while the VM still runs
	incomplete bool // an earlier restore has not written everything
	damaged    bool // an earlier restore has missed damage
	saves      bool // an undo snapshot is taken
	running    bool
	takenOver  bool
	serverCopy bool // the rounds know its disks by other names
	haltError  error
}

func (q *request) situation() situation {
	return situation{
		quick:      q.Quick && !q.CompareFirst,
		compared:   q.halts() && (q.DryRun || q.verified),
		incomplete: q.plan.Guarded || q.record.Torn,
		damaged:    len(q.damaged) > 0,
		saves:      q.save,
		running:    q.plan.Running,
		takenOver:  q.record.Target.Returned,
		haltError:  q.plan.HaltError,
		serverCopy: len(q.machine.source.Names) > 0,
	}
}

// whyNoBaseline returns why the restore cannot rely on its undo snapshot for the content of the
// images, or "".
func (s situation) whyNoBaseline() string {
	switch {
	case s.damaged:
		return "an earlier restore has missed damage"
	case s.incomplete:
		return "an earlier restore is not complete"
	case s.serverCopy:
		return "the VM is the copy of a physical server"
	case !s.saves:
		return "without an undo snapshot, their content is not known"
	case !s.quick && !s.compared:
		return notQuick
	}

	return ""
}

// verifiesRunning reports whether a VM that Weir can halt is first compared with its copy. The undo
// snapshot then proves the content of the images, and the VM is off no longer than in a quick restore.
func (s situation) verifiesRunning() bool {
	s.compared = true
	return !s.quick && s.whyNoBaseline() == ""
}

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
	case s.compared && s.verifiesRunning():
		note("the disks are compared", "still runs", total, notQuick)
	case s.haltError != nil:
		note(saving, "is off", total, s.haltError.Error())
	case s.takenOver:
		note(saving, "is off", total, "this gateway has not read them yet")
	case s.running:
		note(saving, "still runs", total, untracked)
	default:
		note(saving, "is off", total, untracked)
	}

	quick := s
	quick.quick = true
	switch {
	case s.quick && skipped > 0:
		notes = append(notes, "with --quick, the VM may start with damage that the storage or another program has caused. "+
			"If nothing has changed since the point, the whole disks are compared first, which takes "+describe.ReadTime(skipped))
	case !s.quick && quick.whyNoBaseline() == "" && slices.ContainsFunc(readings, func(r vmrestore.Reading) bool { return r.Gap == "" }):
		notes = append(notes, "if you trust the storage, --quick postpones the comparison until the VM runs again")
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
	return vmrestore.Baseline{Point: p, Halted: q.halts(), Starts: q.Start, Verified: q.verified && q.halts()}
}
