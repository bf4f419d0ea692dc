package cluster

import (
	"cmp"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// Source is the gateway's side of a group. Only it knows the writes after the newest point.
type Source interface {
	// FirstWriteAfter is intercept.Group.FirstWriteAfter.
	FirstWriteAfter(p ident.Point) (at time.Time, known bool)
}

// datedPoint is a stored point, or one of the journal.
type datedPoint interface {
	GetNumber() uint64
	GetTime() int64
	GetGatewayTime() int64
}

// coverage says whether the selected point has all changes up to the requested time. It is complete
// only if the first write after the point is known to have come later. If the gateway's clock was
// ahead, the answer depends on which clock is right, and is therefore unknown.
func (s pointSelector) coverage(found findings, selected datedPoint) *api.Coverage {
	sequel := found.reply.GetSequel()
	if sequel.GetNumber() != selected.GetNumber() {
		sequel = nil
	}
	if sequel.GetChangedBy() == 0 && selected.GetNumber() == found.nearest.GetNumber() {
		sequel = s.unsentSequel(found)
	}

	c := &api.Coverage{
		Asked: s.q.Time,
		Point: time.Unix(0, selected.GetTime()),
		State: api.CoverageUnknown,
		Next:  found.next(),
		Clock: clockAhead(selected, found.skipped),
	}

	asked, unchangedUntil := s.q.Time.UnixNano(), sequel.GetUnchangedUntil()
	if unchangedUntil > asked && c.Clock == nil {
		c.State = api.CoverageComplete
		return c
	}

	c.From = c.Point
	if unchangedUntil != 0 && unchangedUntil <= asked {
		c.From = time.Unix(0, unchangedUntil)
	}
	if by := sequel.GetChangedBy(); by != 0 && by <= asked && c.Clock == nil {
		c.State = api.CoverageMissing
	}
	return c
}

// aheadAt returns how far the gateway's clock was ahead of the cluster's at a point, or 0 if that is
// within the tolerance.
func aheadAt(p datedPoint) time.Duration {
	ahead := time.Unix(0, p.GetGatewayTime()).Sub(time.Unix(0, p.GetTime()))
	if ahead <= rpc.ClockTolerance {
		return 0
	}
	return ahead
}

// clockAhead returns nil unless the gateway's clock was ahead of the cluster's at the selected
// point, or has ruled a later one out. skipped is that later point, or nil.
func clockAhead(selected, skipped datedPoint) *api.ClockAhead {
	ahead := aheadAt(selected)
	byGateway := time.Unix(0, selected.GetTime()).Add(ahead)
	if skipped != nil {
		ahead = aheadAt(skipped)
	}

	if ahead == 0 {
		return nil
	}
	return &api.ClockAhead{Seconds: int64(ahead.Round(time.Second) / time.Second), Point: byGateway}
}

// unsentSequel returns what the gateway knows about the writes after the nearest stored point, if
// that is its newest commit, or else nil.
func (s pointSelector) unsentSequel(found findings) *rpc.Sequel {
	p, err := rpc.ToPoint(found.nearest.GetPoint())
	clusterNow := found.reply.GetClock()
	if err != nil || s.q.Source == nil || clusterNow == 0 {
		return nil
	}

	first, known := s.q.Source.FirstWriteAfter(p)
	switch {
	case !known:
		return nil
	case first.IsZero():
		return &rpc.Sequel{UnchangedUntil: clusterNow}
	}

	// The age of the write does not depend on the difference of the clocks. The cluster's clock was
	// read a moment ago, so the write can only appear too early.
	at := clusterNow - int64(max(s.now().Sub(first), 0))
	return &rpc.Sequel{UnchangedUntil: at, ChangedBy: at}
}

// next returns the time of the first point after the requested time, stored or in the journal, or
// the zero time.
func (f findings) next() time.Time {
	stored, inJournal := f.later.GetTime(), f.reply.GetSequel().GetNext()
	if f.reply.GetUnusable() != "" {
		inJournal = 0
	}

	at := cmp.Or(min(stored, inJournal), stored, inJournal)
	if at == 0 {
		return time.Time{}
	}
	return time.Unix(0, at)
}
