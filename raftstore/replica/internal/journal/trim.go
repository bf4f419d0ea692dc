package journal

import (
	"cmp"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
)

// Trim selects the segments of a journal that match any of its criteria.
type Trim struct {
	BegunBefore int64 // those that begin before this time, in Unix nanoseconds, because a volume has expired
	Unretained  bool  // those whose base only the journal keeps

	// These criteria preview other removals, and count only in a dry run.
	Bases  []uint64       // those that the deletion of these points removes
	Length *time.Duration // those that a rule with this length removes

	Through uint64 // a segment with a point of a higher number stays
	DryRun  bool
}

// Part describes some segments of a journal.
type Part struct {
	From, Until int64 // the times of their first and last points, Unix nanoseconds; 0 if there is none
	Bytes       int64 // includes the bases that only the journal keeps
	Protected   bool  // Trim.Through has kept a further segment
}

// Trim removes the segments that t selects, and describes them. Their files are gone when it
// returns. It applies the group's policy first, so that the result has no segment that is due
// anyway.
func (j *Journal) Trim(id ident.GroupID, t Trim) (part Part) {
	j.Flush()
	defer j.Flush()

	j.mu.Lock()
	h := j.byGroup[id]
	j.mu.Unlock()

	if h == nil {
		return part
	}
	if policy := j.opt.Policy(id); policy.Known {
		j.expire(h, policy)
	} else {
		t.Unretained = false // the node does not know yet which points the cluster retains
	}

	j.mu.Lock()
	defer j.mu.Unlock()

	selected := map[*segment]bool{}
	for _, seg := range h.segments {
		if !t.matches(h, seg) {
			continue
		}
		if h.lastNumber(seg) > t.Through {
			part.Protected = true
			continue
		}

		selected[seg] = true
		part.From = cmp.Or(part.From, seg.first)
		part.Until = seg.last
		part.Bytes += seg.bytes + seg.kept.bytes
	}

	cause := CauseExpiredVolume
	if t.Unretained {
		cause = CauseThinning
	}
	if !t.DryRun {
		j.removeLocked(h, cause, func(seg *segment) bool { return selected[seg] })
	}

	return part
}

func (t Trim) matches(h *history, seg *segment) bool {
	unretained := t.Unretained && !h.group.Retains(seg.base)
	if unretained || seg.first < t.BegunBefore {
		return true
	}

	expired := t.Length != nil && h.expired(*t.Length, seg.base, seg.last)
	return t.DryRun && (expired || slices.Contains(t.Bases, seg.base))
}

// lastNumber returns the number of a segment's last point, which may still be queued.
func (h *history) lastNumber(seg *segment) uint64 {
	if seg == h.tail.segment {
		return h.tail.number
	}
	return seg.base + uint64(max(seg.records-1, 0))
}
