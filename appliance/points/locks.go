package points

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// lockTimeout bounds a call in which the leader measures the content of a group.
const lockTimeout = 30 * time.Second

// Lock implements admin.Locks.
func (s *Policies) Lock(ctx context.Context, group string) (api.Lock, error) {
	c, err := s.cluster.Up()
	if err != nil {
		return api.Lock{}, err
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()

	id, name, err := s.groups.ID(ctx, group)
	if err != nil {
		return api.Lock{}, err
	}

	st, err := c.Calls.Status(ctx, &rpc.StatusRequest{Only: id.UUID[:]})
	if err != nil {
		return api.Lock{}, apierr.FromCluster(err)
	}

	g := cluster.GroupByID(st, id.String())
	l := api.Lock{
		Group:      name,
		Days:       g.GetKept().GetLockDays(),
		Points:     g.GetKept().GetLockedPoints(),
		QuotaBytes: describe.Quota(g).Bytes,
	}

	l.Text = lockText(l, st.GetMinimumDays())
	return l, nil
}

// SetLock implements admin.Locks.
func (s *Policies) SetLock(ctx context.Context, group string, in api.LockSet) (api.Lock, error) {
	switch _, err := s.cluster.Up(); {
	case err != nil:
		return api.Lock{}, err
	case s.cluster.LocalNode == nil:
		return api.Lock{}, api.Advise(fmt.Errorf("%w: a gateway cannot change the lock of its group", api.ErrForbidden), "run the command on a provider node")
	case in.QuotaBytes < 0:
		return api.Lock{}, fmt.Errorf("%w: a quota of %d bytes", api.ErrInvalid, in.QuotaBytes)
	}

	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()

	id, name, err := s.groups.ID(ctx, group)
	if err != nil {
		return api.Lock{}, err
	}

	client, err := raftstore.DialAs(s.cluster.LocalNode)
	if err != nil {
		return api.Lock{}, err
	}
	defer client.Close()

	r, err := rpc.NewPointsClient(client).SetLock(ctx, &rpc.SetLockRequest{
		Group:      id.UUID[:],
		Days:       in.Days,
		QuotaBytes: uint64(in.QuotaBytes),
		Shorten:    in.Shorten,
		DryRun:     in.DryRun,
	})
	if err != nil {
		return api.Lock{}, lockError(err, group, in.Days)
	}

	l := api.Lock{
		Group:      name,
		Days:       in.Days,
		Points:     r.GetLockedPoints(),
		QuotaBytes: int64(r.GetQuotaBytes()),
		Room:       describeRoom(r.GetRoom()),
		Refusal:    r.GetRefusal(),
	}

	if in.Days < r.GetDaysBefore() && !in.Shorten {
		l.Refusal = fmt.Sprintf("the group is locked for %d days, which is longer", r.GetDaysBefore())
	}

	st, _, _ := s.cluster.Latest()
	if l.Text = lockText(l, st.GetMinimumDays()); in.DryRun {
		l.Text = roomText(l)
	}
	return l, nil
}

func lockError(err error, group string, days uint32) error {
	switch {
	case errors.Is(err, rpc.ErrInUse):
		return api.WithAdvice(apierr.FromCluster(err),
			api.Step("root on a provider node can shorten it", fmt.Sprintf("weir group lock %s %d --shorten", shell.Word(group), days)))
	case errors.Is(err, rpc.ErrBadRequest):
		return api.Advise(apierr.FromCluster(err), "estimate the space that the lock needs, and give that quota together with the lock; in a command, use --dry-run and --quota")
	}
	return apierr.FromCluster(err)
}

func describeRoom(r *rpc.LockRoom) *api.LockRoom {
	if r == nil {
		return nil
	}

	out := &api.LockRoom{
		HeldBytes:    int64(r.GetHeld()),
		ContentBytes: int64(r.GetContent()),
		LeastBytes:   int64(r.GetLeast()),
		AdvisedBytes: int64(r.GetAdvised()),
	}

	if daily := int64(r.GetDaily()); r.GetDailyKnown() {
		out.DailyBytes = &daily
	}
	if most := int64(r.GetMost()); most < math.MaxInt64 {
		out.MostBytes = &most
	}
	return out
}

func lockText(l api.Lock, minimumDays uint32) string {
	text := fmt.Sprintf("group %s has %s", l.Group, api.Kept{
		LockDays:     l.Days,
		LockedPoints: l.Points,
		MinimumDays:  minimumDays,
	}.LockText())

	if l.QuotaBytes > 0 {
		text += " and a quota of " + humanize.IBytes(uint64(l.QuotaBytes))
	}
	if l.Room != nil && l.QuotaBytes < l.Room.AdvisedBytes {
		text += "\nthe quota may not last: " + humanize.IBytes(uint64(l.Room.AdvisedBytes)) + " are advised"
	}
	return text
}

// roomText formats the space estimate of a dry run.
func roomText(l api.Lock) string {
	var b strings.Builder
	row := func(what string, bytes *int64, otherwise string) {
		if bytes != nil {
			otherwise = humanize.IBytes(uint64(*bytes))
		}
		fmt.Fprintf(&b, "  %-22s%s\n", what, otherwise)
	}

	if r := l.Room; r != nil {
		fmt.Fprintf(&b, "space for a %d-day lock of group %s, on each node:\n", l.Days, l.Group)
		row("held now", &r.HeldBytes, "")
		row("content written again", &r.ContentBytes, "")
		row("each day of points", r.DailyBytes, "not known, and not counted below: the estimate needs an hour of points")
		row("least quota", &r.LeastBytes, "")
		row("advised quota", &r.AdvisedBytes, "")
		row("largest that fits", r.MostBytes, "no bound is known")
	}

	if l.Refusal != "" && (l.QuotaBytes > 0 || l.Room == nil) {
		fmt.Fprintf(&b, "it would be refused: %s\n", l.Refusal)
	}
	return b.String() + "nothing was changed"
}
