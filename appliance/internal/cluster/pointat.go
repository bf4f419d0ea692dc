package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/pointtime"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// TimeQuery asks for the newest point of a group that is not after a time.
type TimeQuery struct {
	Time    time.Time
	Preview bool               // assemble nothing
	Report  func(api.Progress) // receives the progress of an assembly; may be nil
}

// Selected is the answer to a TimeQuery.
type Selected struct {
	// Point is the selected point. If a preview has a usable Journal, Point is only the nearest
	// stored one, and may be after the time.
	Point *rpc.PointInfo
	// Journal is a newer point that was not assembled, because the query is a preview or the point
	// is unusable. It is nil otherwise.
	Journal *api.JournalPoint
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
	}.run(ctx, c.proc.Clock.Now())
}

// pointSelector answers one TimeQuery.
type pointSelector struct {
	calls   rpc.ProviderClient
	journal rpc.JournalClient
	id      ident.GroupID
	q       TimeQuery
}

func (s pointSelector) run(ctx context.Context, now time.Time) (Selected, error) {
	if s.q.Time.Truncate(time.Second).After(now) {
		return Selected{}, api.Advise(fmt.Errorf("%w: %s is in the future: it is now %s", api.ErrInvalid, s.text(s.q.Time), s.text(now)),
			`for another day, add the day: "yesterday 14:00"`)
	}

	nearest, found, err := s.search(ctx)
	if err != nil {
		return Selected{}, err
	}
	if found.Usable() && s.q.Preview {
		return Selected{nearest, found}, nil
	}

	if found.Usable() {
		assembled, err := s.assemble(ctx, s.request(nearest), *found)
		if err != nil || assembled != nil {
			return Selected{Point: assembled}, err
		}
		found = nil // the journal has lost the point meanwhile
	}

	if s.isTooNew(nearest) {
		return Selected{}, NoPointError(s.q.Time, time.Unix(0, nearest.GetTime()))
	}
	return Selected{nearest, found}, nil
}

// search returns the nearest stored point, which retention then spares for a moment, and a better
// point of the journal, or nil. It starts again if retention has deleted the stored point between
// its two calls.
func (s pointSelector) search(ctx context.Context) (*rpc.PointInfo, *api.JournalPoint, error) {
	var previous *rpc.PointInfo
	for {
		nearest, err := s.nearestStored(ctx)
		if err != nil {
			return nil, nil, err
		}
		found, err := s.findInJournal(ctx, nearest)
		justDeleted := errors.Is(err, api.ErrNotFound) && nearest.GetNumber() != previous.GetNumber()
		if !justDeleted {
			return nearest, found, err
		}
		previous = nearest
	}
}

// request asks for the points of the journal that are better than the nearest stored one.
func (s pointSelector) request(nearest *rpc.PointInfo) *rpc.JournalRequest {
	request := &rpc.JournalRequest{Group: s.id.UUID[:], Time: s.q.Time.UnixNano()}
	if !s.isTooNew(nearest) {
		request.Above = nearest.GetNumber()
	}
	return request
}

func (s pointSelector) text(t time.Time) string {
	return t.In(s.q.Time.Location()).Format(pointtime.WithOffset)
}

func (s pointSelector) isTooNew(p *rpc.PointInfo) bool {
	return time.Unix(0, p.GetTime()).After(s.q.Time)
}

// NoPointError returns the api.ErrNotFound for a time before the oldest point.
func NoPointError(asked, oldest time.Time) error {
	err := fmt.Errorf("%w: no point is as old as %s: the oldest is from %s", api.ErrNotFound,
		asked.Format(pointtime.WithOffset), oldest.In(asked.Location()).Format(pointtime.WithOffset))
	return api.WithAdvice(err, api.Step("to see the points that exist, run", "weir snapshot list"),
		api.Step("to keep more from now on, see", "weir snapshot retention --help"))
}

// nearestStored returns the newest readable point that is not after the time, or else the oldest
// readable one.
func (s pointSelector) nearestStored(ctx context.Context) (nearest *rpc.PointInfo, _ error) {
	var before uint64
	for more := true; more; {
		page, err := RecoveryPointsBefore(ctx, s.calls, s.id, before, PointsMax)
		if err != nil {
			return nil, apierr.FromCluster(err)
		}

		for _, p := range page.Points {
			before = p.GetNumber()
			if !IsReadable(p) {
				continue
			}
			if !s.isTooNew(p) {
				return p, nil
			}
			nearest = p
		}

		more = page.More && len(page.Points) > 0
	}

	switch {
	case before == 0:
		return nil, fmt.Errorf("%w: the group has no point yet", api.ErrNotFound)
	case nearest == nil:
		return nil, fmt.Errorf("%w: the group has no point that can be read", api.ErrNotFound)
	}

	return nearest, nil
}

// findInJournal returns nil if the journal has no such point, or if the node is too old to have a
// journal.
func (s pointSelector) findInJournal(ctx context.Context, nearest *rpc.PointInfo) (*api.JournalPoint, error) {
	ctx, cancel := context.WithTimeout(ctx, LongTimeout)
	defer cancel()

	reply, err := s.journal.FindInJournal(ctx, s.request(nearest))
	if status.Code(err) == codes.Unimplemented {
		return nil, nil
	}

	p := reply.GetPoint()
	if p == nil {
		return nil, apierr.FromCluster(err)
	}

	found := &api.JournalPoint{
		Time:            time.Unix(0, p.GetTime()),
		ChangedBytes:    int64(p.GetChangedBytes()),
		EstimateSeconds: float64(p.GetEstimateMs()) / 1000,
		Nearest:         describe.RPCPoint(nearest.GetPoint()),
		Unusable:        reply.GetUnusable(),
	}

	found.Nearest.Time = time.Unix(0, nearest.GetTime())
	return found, nil
}

// assemble returns the point once it is stored, or nil if the journal has none any more.
func (s pointSelector) assemble(ctx context.Context, request *rpc.JournalRequest, found api.JournalPoint) (*rpc.PointInfo, error) {
	reply := &rpc.AssemblePointReply{}
	for {
		s.report(found, reply)
		call, cancel := context.WithTimeout(ctx, LongTimeout)
		var err error
		reply, err = s.journal.AssemblePoint(call, request)
		cancel()

		if err != nil {
			return nil, s.assemblyError(found, err)
		}
		if reply.GetAssembled() != nil || reply.GetPoint() == nil {
			return reply.GetAssembled(), nil
		}
		if err := backoff.Sleep(ctx, IngestPoll); err != nil {
			return nil, s.assemblyError(found, err)
		}
	}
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
