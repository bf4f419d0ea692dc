package points

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/internal/convert"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// Limits of the points in a reply, in bytes: for clients that request pages, and for older clients
// that expect all points at once.
const (
	pageBytesMax  = 1<<20 - 1<<12
	wholeBytesMax = 8 << 20
)

// pagePointsMax limits the number of points in a page, however small they are. No Raft entry can be
// applied while they are decoded.
const pagePointsMax = 1000

// The numbers of points and of snapshots in an outline.
const (
	outlinePoints = 500
	outlineNames  = 40
)

// Points implements rpc.ProviderServer.
func (s *PointService) Points(ctx context.Context, r *rpc.PointsRequest) (*rpc.PointsReply, error) {
	var only ident.GroupID
	var err error
	if len(r.GetGroup()) > 0 {
		if only, err = rpc.ToGroup(r.GetGroup()); err != nil {
			return nil, err
		}
	} else if r.GetBefore() != 0 || r.GetCalled() != "" {
		return nil, fmt.Errorf("%w: a group is required to list points before a number, or by name or end", rpc.ErrBadRequest)
	}

	if len(r.GetCalled()) > chain.MaxNameSize {
		return nil, fmt.Errorf("%w: name of %d bytes, at most %d", rpc.ErrBadRequest, len(r.GetCalled()), chain.MaxNameSize)
	}
	if err := s.raft.Consistent(ctx); err != nil {
		return nil, err
	}

	groups := []ident.GroupID{only}
	if len(r.GetGroup()) == 0 {
		groups = groups[:0]
		for _, g := range consensus.View(s.raft, (*meta.State).Groups) {
			groups = append(groups, g.ID)
		}
	}

	p := newPage(r)
	for _, g := range groups {
		verified := s.local.Verified(g)
		if _, err := consensus.Try(s.raft, func(st *meta.State) (struct{}, error) {
			p.readable = s.reports.Readability(st, g)
			p.stalled = p.readable.Stalled()
			return struct{}{}, p.add(st, g, verified)
		}); err != nil {
			return nil, err
		}
	}

	p.reply.Now = s.Now().UnixNano()
	return p.reply, nil
}

// page builds the reply to a PointsRequest.
type page struct {
	request *rpc.PointsRequest
	limit   int // points of a group; 0: as many as fit
	left    int // bytes
	reply   *rpc.PointsReply

	readable members.Readability // of the group that is being added
	stalled  *rpc.Stuck          // from readable
}

func newPage(r *rpc.PointsRequest) *page {
	if !r.GetPaged() {
		return &page{request: r, limit: int(r.GetLimit()), left: wholeBytesMax, reply: &rpc.PointsReply{}}
	}
	limit := pagePointsMax
	if r.GetLimit() != 0 {
		limit = min(limit, int(r.GetLimit()))
	}
	return &page{request: r, limit: limit, left: pageBytesMax, reply: &rpc.PointsReply{}}
}

// add adds the requested points of a group, as far as they fit, oldest first.
func (p *page) add(st *meta.State, id ident.GroupID, verified uint64) error {
	g, err := st.Group(id)
	if err != nil {
		return err
	}

	p.reply.Newest = g.Number

	if p.request.GetCalled() != "" {
		e, err := st.PointsOf(id).FindByLabel(p.request.GetCalled())
		if errors.Is(err, rpc.ErrUnknown) {
			return nil
		}
		if err == nil {
			_, err = p.put(st, e, verified)
		}
		return err
	}

	if p.request.GetOutline() {
		points, named := st.PointsOf(id).Outline(outlinePoints, outlineNames)
		p.reply.Kept, p.reply.Named = uint64(g.Points), uint64(named)
		for i := 0; i < len(points) && err == nil; i++ {
			_, err = p.put(st, points[i], verified)
		}
		return err
	}

	first := len(p.reply.Points)
	var failed error
	st.PointsOf(id).Descend(p.request.GetBefore(), func(e meta.Entry) bool {
		if p.limit > 0 && len(p.reply.Points)-first == p.limit {
			p.reply.More = true
			return false
		}
		var fits bool
		fits, failed = p.put(st, e, verified)
		return fits && failed == nil
	})

	slices.Reverse(p.reply.Points[first:])
	return failed
}

// put adds a point if it fits. The first one always does, because a point has at most a few
// thousand volumes.
func (p *page) put(st *meta.State, e meta.Entry, verified uint64) (fits bool, err error) {
	info, err := convert.FromEntry(e)
	if err != nil {
		return false, err
	}
	if p.request.GetOutline() && rpc.AllPartial(info.Volumes) { // the caller cannot see that in a brief point
		return true, nil
	}

	info.Lost, info.Damaged = p.readable.Lost(e.Number), p.readable.Damaged(e)
	info.Verified = e.Number <= verified && !info.Lost
	info.Stalled = p.stalled != nil && e.Number > max(p.stalled.GetNumber(), verified)
	info.LockedSeconds = uint64(st.PointsOf(e.Point.Group).LockedFor(e.Number).Seconds())
	info.MinimumOnly = info.LockedSeconds > 0 && st.PointsOf(e.Point.Group).MinimumOnly()

	if p.request.GetBrief() {
		info.Volumes = nil
	}

	size := proto.Size(info) + 8 // with its tag and length
	if size > p.left && len(p.reply.Points) > 0 {
		p.reply.More = true
		return false, nil
	}

	p.left -= size
	p.reply.Points = append(p.reply.Points, info)
	return true, nil
}
