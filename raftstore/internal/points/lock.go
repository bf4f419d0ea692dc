package points

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// LockService sets the retention locks and quotas of groups.
type LockService struct {
	raft     *consensus.Server
	reports  *members.Reports
	levels   *members.Levels
	reads    *ReadService
	inBucket bool // store packs are uploaded to a bucket

	mu sync.Mutex // held while a lock is set, so that two locks do not count on the same free space
}

// NewLockService returns a LockService. inBucket says whether the cluster keeps its store packs in
// a bucket.
func NewLockService(raft *consensus.Server, reports *members.Reports, levels *members.Levels, reads *ReadService, inBucket bool) *LockService {
	return &LockService{raft: raft, reports: reports, levels: levels, reads: reads, inBucket: inBucket}
}

// SetLock implements rpc.PointsServer.
func (s *LockService) SetLock(ctx context.Context, r *rpc.SetLockRequest) (*rpc.SetLockReply, error) {
	id, err := rpc.ToGroup(r.GetGroup())
	switch role := port.Caller(ctx).Role; {
	case err != nil:
		return nil, err
	case role == rights.Gateway:
		return nil, fmt.Errorf("%w: a lock, and the quota of a locked group, are set at a provider node", rpc.ErrBadRequest)
	case r.GetShorten() && role != rights.Node:
		return nil, fmt.Errorf("%w: a lock can be shortened only on a provider node's own computer", rpc.ErrBadRequest)
	case r.GetDays() > meta.MaxLockDays:
		return nil, fmt.Errorf("%w: a lock of %d days, at most %d", rpc.ErrBadRequest, r.GetDays(), meta.MaxLockDays)
	}

	if err := s.raft.Consistent(ctx); err != nil {
		return nil, err
	}
	if err := s.levels.RequireEnabled(ctx, members.LevelLocks); err != nil {
		return nil, err
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	g, err := consensus.Try(s.raft, func(st *meta.State) (meta.Group, error) { return st.Group(id) })
	if err != nil {
		return nil, err
	}

	before := consensus.View(s.raft, func(st *meta.State) uint64 { return st.QuotaOf(id) })
	reply := &rpc.SetLockReply{QuotaBytes: cmp.Or(r.GetQuotaBytes(), before), DaysBefore: g.LockDays}
	if r.GetDays() > 0 {
		s.reports.Collect(ctx)
		reply.Room = lockSizer{s, g}.measure(ctx, r.GetDays())
		reply.Refusal = quotaRefusal(reply.Room, g.LockDays > 0, before, reply.QuotaBytes)
	}

	if !r.GetDryRun() {
		if reply.Refusal != "" {
			return nil, fmt.Errorf("%w: %s", rpc.ErrBadRequest, reply.Refusal)
		}
		if _, err := s.raft.Propose(&meta.SetLock{
			Group:   id,
			Days:    r.GetDays(),
			Quota:   reply.QuotaBytes,
			Shorten: r.GetShorten(),
		}); err != nil {
			return nil, err
		}
	}

	// The minimum retention may have used the present hour for an earlier point. Only a new lock
	// ends that hour, so that repeated calls cannot make the clock run fast.
	if isNew := !r.GetDryRun() && g.LockDays == 0 && r.GetDays() > 0; isNew {
		if tick := consensus.View(s.raft, func(st *meta.State) *meta.Tick { return st.TickToLockHead(id) }); tick != nil {
			if _, err := s.raft.Propose(tick); err != nil {
				return nil, err
			}
		}
	}

	reply.LockedPoints = consensus.View(s.raft, func(st *meta.State) uint32 { return uint32(len(st.PointsOf(id).Locked())) })
	return reply, nil
}

// SetMinimumRetention implements rpc.PointsServer.
func (s *LockService) SetMinimumRetention(ctx context.Context, r *rpc.SetMinimumRetentionRequest) (*rpc.SetMinimumRetentionReply, error) {
	if err := s.raft.Consistent(ctx); err != nil {
		return nil, err
	}
	if err := s.levels.RequireEnabled(ctx, meta.LevelHistory); err != nil {
		return nil, err
	}
	_, err := s.raft.Propose(&meta.SetMinimumRetention{Days: r.GetDays(), Shorten: r.GetShorten()})
	return &rpc.SetMinimumRetentionReply{}, err
}

// lockDays returns the days of a group's lock; 0: it has none.
func lockDays(f *consensus.Server, id ident.GroupID) uint32 {
	g, _ := consensus.Try(f, func(s *meta.State) (meta.Group, error) { return s.Group(id) })
	return g.LockDays
}

// SetQuota implements rpc.PointsServer.
func (s *LockService) SetQuota(ctx context.Context, r *rpc.SetQuotaRequest) (*rpc.SetQuotaReply, error) {
	group, err := rpc.ToGroup(r.GetGroup())
	if err != nil {
		return nil, err
	}
	if err := s.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}

	if days := lockDays(s.raft, group); days > 0 && r.GetBytes() > 0 {
		_, err = s.SetLock(ctx, &rpc.SetLockRequest{Group: r.GetGroup(), Days: days, QuotaBytes: r.GetBytes()})
		return &rpc.SetQuotaReply{}, err
	}

	_, err = s.raft.Propose(&meta.SetQuota{Group: group, Bytes: r.GetBytes()})
	return &rpc.SetQuotaReply{}, err
}

const (
	lockedFraction  = 0.8 // share of a node's disk that the quotas of all locked groups may take
	advisedFraction = 0.7 // share of the advised quota that normal use fills; more raises an alert
	measureTimeout  = 20 * time.Second
	day             = 24 * time.Hour
)

// lockSizer estimates, on the leader, how much space a group's retention lock needs and how much is
// available.
type lockSizer struct {
	s *LockService
	g meta.Group
}

// measure assumes the worst case of an attack: all content is rewritten and does not compress.
func (l lockSizer) measure(ctx context.Context, days uint32) *rpc.LockRoom {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()

	newest, earlier := consensus.Try(l.s.raft, l.samples)
	r := &rpc.LockRoom{Held: l.s.reports.Stored(l.g.ID)}
	r.Content, _ = l.bytes(ctx, newest, nil)

	if r.Held == 0 { // the nodes are still counting
		r.Held = r.Content
	}

	if span := time.Duration(newest.Time - earlier.Time); span >= time.Hour && r.Content > 0 {
		if changed, exact := l.bytes(ctx, newest, rpc.FromPoint(earlier.Point)); exact {
			share := min(1, float64(changed)/float64(r.Content)*float64(day)/float64(min(span, day)))
			r.Daily, r.DailyKnown = uint64(share*float64(min(r.Held, r.Content))), true
		}
	}

	usual := r.Held + uint64(days)*r.Daily
	r.Least, r.Advised = roundUp(r.Held+r.Content), roundUp(max(usual+r.Content, uint64(float64(usual)/advisedFraction)))
	l.s.raft.Read(func(s *meta.State) { r.Most = l.maxQuota(s) })
	return r
}

// roundUp returns the next size above n that prints without rounding, so that a user can type the
// figure that was shown.
func roundUp(n uint64) uint64 {
	unit := uint64(1 << 20)
	for n/unit >= 1<<10 {
		unit <<= 10
	}
	if unit > 1<<20 && n/unit < 10 {
		unit /= 2
	}
	return (n/unit + 1) * unit
}

// samples returns the newest point that can be read, and one that is about a day older, or the
// oldest one.
func (l lockSizer) samples(s *meta.State) (newest, earlier meta.Entry) {
	before := func(number uint64) (found meta.Entry) {
		s.PointsOf(l.g.ID).Descend(number, func(e meta.Entry) bool { found = e; return false })
		return found
	}

	if newest = before(l.s.reports.QuorumVerified(l.g.ID, l.g.Replicas, members.NodeIDs(s)) + 1); newest.Number == 0 {
		newest = before(0)
	}

	earlier = newest
	for earlier.Number > 0 && newest.Time-earlier.Time < int64(day) {
		step := (newest.Number - earlier.Number) / 16 // the step grows, for groups that keep every point
		e := before(earlier.Number - min(step, earlier.Number-1))
		if e.Number == 0 {
			break
		}
		earlier = e
	}

	return newest, earlier
}

// bytes returns how many bytes of a point's volumes have changed since another point or, if since
// is nil, are not zero. A volume that cannot be read or is only partly replicated counts with its
// full size, and exact is then false.
func (l lockSizer) bytes(ctx context.Context, e meta.Entry, since *rpc.Point) (sum uint64, exact bool) {
	c, err := e.Commit()
	if err != nil {
		return 0, false // there is no point yet
	}

	exact = true
	for _, v := range c.Volumes {
		n, err := l.volumeBytes(ctx, rpc.FromPoint(e.Point), since, v)
		if err != nil || v.Partial {
			n, exact = uint64(v.Size), false
		}
		sum += n
	}

	return sum, exact
}

func (l lockSizer) volumeBytes(ctx context.Context, p, since *rpc.Point, v chain.VolumeState) (sum uint64, err error) {
	for off := int64(0); off < v.Size && ctx.Err() == nil; {
		r, err := l.s.reads.ExplainPoint(ctx, &rpc.ExplainPointRequest{
			Point:   p,
			Volume:  v.Volume.UUID[:],
			Offset:  off,
			Limit:   1,
			Since:   since,
			Content: since == nil,
		})
		if err != nil {
			return 0, err
		}

		for _, t := range r.GetTotals() {
			sum += t.GetBytes()
		}

		off = r.GetEnd()
	}

	return sum, ctx.Err()
}

// maxQuota returns the largest quota that fits on every replica that has reported its disk size.
func (l lockSizer) maxQuota(s *meta.State) uint64 {
	most, nodes := uint64(math.MaxInt64), members.NodeIDs(s)
	if l.s.inBucket {
		return most
	}

	for _, name := range l.g.Replicas {
		r := l.s.reports.Last(nodes[name])
		if r.DiskBytes == 0 {
			continue
		}

		share, free := uint64(lockedFraction*float64(r.DiskBytes)), r.FreeBytes
		for _, o := range s.Groups() {
			if quota := s.QuotaOf(o.ID); o.ID != l.g.ID && o.LockDays > 0 && slices.Contains(o.Replicas, name) {
				share -= min(share, quota)
				free -= min(free, quota-min(quota, r.Stored[o.ID]))
			}
		}

		most = min(most, share, free+r.Stored[l.g.ID])
	}

	return most
}

// quotaRefusal explains why a quota is not acceptable for a lock, or returns "" if it is. For a
// group that is already locked, it refuses only a change for the worse: after an attack space is
// short, and that is exactly when the lock must be extended.
func quotaRefusal(r *rpc.LockRoom, locked bool, before, quota uint64) string {
	size := humanize.IBytes
	switch {
	case !locked && r.Least > r.Most:
		return fmt.Sprintf("a lock needs a quota of %s, and the nodes have space for %s: give them larger disks", size(r.Least), size(r.Most))
	case quota < r.Least && (!locked || quota < before):
		return fmt.Sprintf("a lock needs a quota of at least %s: the group holds %s, and its content of %s may be written again; %s are advised",
			size(r.Least), size(r.Held), size(r.Content), size(r.Advised))
	case quota > r.Most && (!locked || quota > before):
		return fmt.Sprintf("a quota of %s does not fit: the nodes have space for %s beside other locked groups", size(quota), size(r.Most))
	}
	return ""
}
