package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/pointtime"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// TimeQuery asks for the newest point of a group that is not after a time, neither by the cluster's
// clock nor by that of its gateway. Weir cannot know which of the two is right, and this way a wrong
// one can only select an earlier point.
type TimeQuery struct {
	Time    time.Time
	Preview bool               // assemble nothing
	Report  func(api.Progress) // receives the progress of an assembly; may be nil
	Source  Source             // nil unless this process replicates the group
	Search  []byte             // if set, an assembled point is needed only until EndSearch with this ID

	// ClusterClock ignores the gateway's clock. It is for a Time that was derived from other points.
	ClusterClock bool
}

// Selected is the answer to a TimeQuery.
type Selected struct {
	// Point is the selected point. If a preview has a usable Journal, Point is only the nearest
	// stored one, and may be after the time.
	Point *rpc.PointInfo
	// TooLate is set if Point is after the time.
	TooLate bool
	// Journal is a newer point that was not assembled, because the query is a preview or the point
	// is unusable. It is nil otherwise.
	Journal *api.JournalPoint
	// Coverage says whether the selected point has all changes up to the time.
	Coverage *api.Coverage
}

// PointAt returns the newest point of a group that is not after q.Time, whether it is stored or in
// the journal. An assembly can take minutes, and is canceled with ctx, so the caller must not have
// fenced or stopped anything. PointAt refuses a time in the future, which suggests a wrong zone or
// day.
func (c *Client) PointAt(ctx context.Context, id ident.GroupID, q TimeQuery) (Selected, error) {
	return pointSelector{
		calls:   c.Calls,
		journal: rpc.NewJournalClient(c.Conn),
		id:      id,
		q:       q,
		now:     c.proc.Clock.Now,

		clusterNow:   c.Now(),
		gatewayAhead: c.gatewayAhead(id, q.Source != nil),
	}.run(ctx)
}

// EndSearch deletes the points that were assembled for the queries with that Search, unless
// somebody else uses them.
func (c *Client) EndSearch(ctx context.Context, id ident.GroupID, search []byte) error {
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()

	_, err := rpc.NewJournalClient(c.Conn).EndSearch(ctx, &rpc.JournalRequest{Group: id.UUID[:], Search: search})
	return apierr.FromCluster(err)
}

// pointSelector answers one TimeQuery.
type pointSelector struct {
	calls   rpc.ProviderClient
	journal rpc.JournalClient
	id      ident.GroupID
	q       TimeQuery
	now     func() time.Time

	clusterNow   time.Time     // at the start of the query
	gatewayAhead time.Duration // how far the gateway's clock is ahead of the cluster's at present
}

func (s pointSelector) run(ctx context.Context) (Selected, error) {
	// All clocks must agree, because points can be later than a leader's clock that was set back.
	second := s.q.Time.Truncate(time.Second)
	if second.After(s.clusterNow.Add(max(s.gatewayAhead, 0))) && second.After(s.now()) {
		return Selected{}, api.Advise(
			fmt.Errorf("%w: %s is in the future: it is now %s", api.ErrInvalid, s.text(s.q.Time), s.text(s.clusterNow)),
			`for another day, add the day: "yesterday 14:00"`)
	}

	found, err := s.search(ctx)
	if err != nil {
		return Selected{}, err
	}

	journal := found.journalPoint()
	if journal.Usable() && s.q.Preview {
		return Selected{
			Point:    found.nearest,
			TooLate:  s.isTooNew(found.nearest),
			Journal:  journal,
			Coverage: s.coverage(found, found.reply.GetPoint()),
		}, nil
	}

	if journal.Usable() {
		assembled, err := s.assemble(ctx, found)
		if err != nil {
			return Selected{}, err
		}
		return Selected{Point: assembled, Coverage: s.coverage(found, assembled)}, nil
	}

	if s.isTooNew(found.nearest) {
		return Selected{}, s.noPointError(found)
	}
	return Selected{Point: found.nearest, Journal: journal, Coverage: s.coverage(found, found.nearest)}, nil
}

// noPointError explains why no point is early enough.
func (s pointSelector) noPointError(found findings) error {
	if found.skipped == nil {
		return NoPointError(s.q.Time, found.next())
	}

	err := fmt.Errorf("%w: no point is as old as %s by both clocks: the gateway's clock was %s ahead of the cluster's",
		api.ErrNotFound, s.text(s.q.Time), aheadAt(found.skipped).Round(time.Second))
	return api.WithAdvice(err,
		api.Step("give the time by the gateway's clock, or the number of a point; to see the points, run", "weir snapshot list"))
}

// findings are the points around the requested time.
type findings struct {
	nearest *rpc.PointInfo          // the newest stored point that is not after the time, or else the oldest
	later   *rpc.PointInfo          // the first stored point after the time, or nil
	reply   *rpc.FindInJournalReply // nil if the leader is too old to have a journal
	skipped datedPoint              // a point that is too late only by the gateway's clock, or nil
}

// search finds the points around the time. Retention then spares the nearest stored one for a
// moment. search starts again if retention has deleted that point between its two calls.
func (s pointSelector) search(ctx context.Context) (findings, error) {
	var previous *rpc.PointInfo
	for {
		found, err := s.searchStored(ctx)
		if err != nil {
			return findings{}, err
		}

		err = s.searchJournal(ctx, &found)
		justDeleted := errors.Is(err, api.ErrNotFound) && found.nearest.GetNumber() != previous.GetNumber()
		if !justDeleted {
			return found, err
		}
		previous = found.nearest
	}
}

// searchJournal sets found.reply. The journal is ordered by the cluster's clock. If the point that
// it offers is too late by the gateway's clock, a bisection finds an earlier one that is not.
func (s pointSelector) searchJournal(ctx context.Context, found *findings) (err error) {
	var asked int64
	if s.q.Time.After(time.Unix(0, 0)) { // UnixNano overflows for very early years
		asked = s.q.Time.UnixNano()
	}

	found.reply, err = s.findInJournal(ctx, found.nearest, asked)
	offered := found.reply.GetPoint()
	if err != nil || offered == nil {
		return err
	}
	if !s.isTooNew(offered) {
		found.skipped = nil // the gateway's clock was corrected after any stored point that it rules out
		if found.later.GetNumber() < offered.GetNumber() {
			found.later = nil
		}
		return nil
	}

	// Invariant: the limit early selects no point that is too late, and the limit late does.
	found.skipped = offered
	early, late := int64(0), offered.GetTime()
	for limit := early; ; limit = early + (late-early)/2 {
		reply, err := s.findInJournal(ctx, found.nearest, limit)
		if err != nil {
			return err
		}

		if p := reply.GetPoint(); p != nil && s.isTooNew(p) {
			found.skipped = p
			late = p.GetTime()
		} else {
			found.reply = reply
			early = max(limit, reply.GetSequel().GetNext()-1)
		}

		if late-early <= 1 {
			return nil
		}
	}
}

// request asks for the points of the journal that are better than the nearest stored one, and not
// after limit, in Unix nanoseconds by the cluster's clock.
func (s pointSelector) request(nearest *rpc.PointInfo, limit int64) *rpc.JournalRequest {
	request := &rpc.JournalRequest{Group: s.id.UUID[:], Time: limit, Search: s.q.Search}
	if !s.isTooNew(nearest) {
		request.Above = nearest.GetNumber()
	}
	return request
}

func (s pointSelector) text(t time.Time) string {
	return t.In(s.q.Time.Location()).Format(pointtime.WithOffset)
}

func (s pointSelector) isTooNew(p datedPoint) bool {
	at := time.Unix(0, p.GetTime())
	if !s.q.ClusterClock {
		at = at.Add(aheadAt(p))
	}
	return at.After(s.q.Time)
}

// NoPointError returns the api.ErrNotFound for a time before the oldest point.
func NoPointError(asked, oldest time.Time) error {
	err := fmt.Errorf("%w: no point is as old as %s: the oldest is from %s", api.ErrNotFound,
		asked.Format(pointtime.WithOffset), oldest.In(asked.Location()).Format(pointtime.WithOffset))
	return api.WithAdvice(err, api.Step("to see the points that exist, run", "weir snapshot list"),
		api.Step("to keep more from now on, see", "weir snapshot retention --help"))
}

// searchStored returns the readable stored points around the time.
func (s pointSelector) searchStored(ctx context.Context) (findings, error) {
	var later *rpc.PointInfo
	var skipped datedPoint
	var before uint64
	for more := true; more; {
		page, err := RecoveryPointsBefore(ctx, s.calls, s.id, before, PointsMax)
		if err != nil {
			return findings{}, apierr.FromCluster(err)
		}

		for _, p := range page.Points {
			before = p.GetNumber()
			if !IsReadable(p) {
				continue
			}
			if !s.isTooNew(p) {
				return findings{nearest: p, later: later, skipped: skipped}, nil
			}
			if !time.Unix(0, p.GetTime()).After(s.q.Time) {
				skipped = p
			}
			later = p
		}

		more = page.More && len(page.Points) > 0
	}

	switch {
	case before == 0:
		return findings{}, fmt.Errorf("%w: the group has no point yet", api.ErrNotFound)
	case later == nil:
		return findings{}, fmt.Errorf("%w: the group has no point that can be read", api.ErrNotFound)
	}

	return findings{nearest: later, later: later, skipped: skipped}, nil
}

func (s pointSelector) findInJournal(ctx context.Context, nearest *rpc.PointInfo, limit int64) (*rpc.FindInJournalReply, error) {
	ctx, cancel := context.WithTimeout(ctx, LongTimeout)
	defer cancel()

	reply, err := s.journal.FindInJournal(ctx, s.request(nearest, limit))
	return reply, apierr.FromCluster(err)
}

// journalPoint returns the point of the journal that is better than the nearest stored one, or nil.
func (f findings) journalPoint() *api.JournalPoint {
	p := f.reply.GetPoint()
	if p == nil {
		return nil
	}

	found := &api.JournalPoint{
		Time:            time.Unix(0, p.GetTime()),
		ChangedBytes:    int64(p.GetChangedBytes()),
		EstimateSeconds: float64(p.GetEstimateMs()) / 1000,
		Nearest:         describe.RPCPoint(f.nearest.GetPoint()),
		Unusable:        f.reply.GetUnusable(),
	}

	found.Nearest.Time = time.Unix(0, f.nearest.GetTime())
	return found
}

// assemble returns the point that the journal has offered, once it is stored. It never returns
// another one, because the user may have seen the offer.
func (s pointSelector) assemble(ctx context.Context, search findings) (*rpc.PointInfo, error) {
	offered, found := search.reply.GetPoint(), *search.journalPoint()
	request := s.request(search.nearest, offered.GetTime())

	// A search waits for the reply, because an abandoned call could add its point after EndSearch.
	parent := ctx
	if s.q.Search != nil {
		parent = context.WithoutCancel(ctx)
	}

	reply := &rpc.AssemblePointReply{}
	for {
		s.report(found, reply)
		call, cancel := context.WithTimeout(parent, LongTimeout)
		var err error
		reply, err = s.journal.AssemblePoint(call, request)
		cancel()

		if err != nil {
			return nil, s.assemblyError(found, err)
		}
		if reply.GetPoint().GetNumber() != offered.GetNumber() {
			return nil, s.assemblyError(found, fmt.Errorf("%w: the journal has lost it meanwhile", api.ErrConflict))
		}

		// The gateway's time of the offered point may have been an estimate, so it is checked again.
		if assembled := reply.GetAssembled(); assembled != nil && s.isTooNew(assembled) {
			return nil, s.lateError(assembled)
		} else if assembled != nil {
			return assembled, nil
		}

		if err := backoff.Sleep(ctx, IngestPoll); err != nil {
			return nil, s.assemblyError(found, err)
		}
	}
}

// lateError refuses an assembled point that is too late by the gateway's clock.
func (s pointSelector) lateError(p *rpc.PointInfo) error {
	return api.Advise(fmt.Errorf("%w: point %d is from %s by the gateway's clock, which is after the requested time",
		api.ErrConflict, p.GetPoint().GetEnd(), s.text(time.Unix(0, p.GetGatewayTime()))),
		"choose an earlier time, or give the number of that point")
}

func (s pointSelector) report(found api.JournalPoint, reply *rpc.AssemblePointReply) {
	if s.q.Report == nil {
		return
	}

	what := "replaying the journal"
	if reply.GetStoring() {
		what = "storing the assembled point"
	}

	s.q.Report(api.Progress{
		What:  what,
		Done:  int64(reply.GetDone()),
		Total: int64(reply.GetTotal()),
		Unit:  "bytes",
		Note:  found.Text(s.q.Time.Location()),
	})
}

func (s pointSelector) assemblyError(found api.JournalPoint, cause error) error {
	if errors.Is(cause, rpc.ErrUnknown) { // api.ErrNotFound would mean that no point is as old as the time
		cause = fmt.Errorf("%w: %v", api.ErrConflict, cause)
	} else {
		cause = apierr.FromCluster(cause)
	}
	return api.Advise(fmt.Errorf("the point of %s was not assembled, and nothing was changed: %w", s.text(found.Time), cause),
		"try again, or choose the nearest stored point, which is %d of %s", found.Nearest.End, s.text(found.Nearest.Time))
}
