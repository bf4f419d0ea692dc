package clustersettings

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/backup"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// lock is the retention lock of a group.
type lock struct {
	GroupID    string `json:"group_id"`
	Days       uint32 `json:"days"`
	QuotaBytes int64  `json:"quota_bytes"`
	Pending    bool   `json:"pending,omitempty"` // it is from a backup, and the group's gateway has yet to send the group again
}

func locksOf(st *rpc.StatusReply) (locks []lock) {
	for _, g := range st.GetGroups() {
		if days := g.GetKept().GetLockDays(); days > 0 {
			locks = append(locks, lock{
				GroupID:    describe.UUID(g.GetGroup()),
				Days:       days,
				QuotaBytes: describe.Quota(g).Bytes,
			})
		}
	}
	slices.SortFunc(locks, func(a, b lock) int { return strings.Compare(a.GroupID, b.GroupID) })
	return locks
}

// markLocksPending rewrites the restored file, whose content is s.
func (m *Mirror) markLocksPending(s settings) error {
	for i := range s.Locks {
		s.Locks[i].Pending = true
	}
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return m.Proc.Files.Replace(m.path(backup.RestoredClusterFile), text)
}

// setPendingLocks sets the pending locks whose groups have arrived, and returns the other pending
// ones. The cluster can check a quota only once it has a group's content.
func (m *Mirror) setPendingLocks(ctx context.Context, locks []lock, st *rpc.StatusReply) (pending []lock) {
	for _, l := range locks {
		if !l.Pending {
			continue
		}
		g := cluster.GroupByID(st, l.GroupID)
		arrived := len(g.GetVolumes()) > 0 && !slices.ContainsFunc(g.GetVolumes(), (*rpc.VolumeState).GetPartial)
		switch {
		case g.GetKept().GetLockDays() > 0:
		case !arrived, m.setLock(ctx, l, describe.GroupName(g)) != nil:
			pending = append(pending, l)
		}
	}

	return pending
}

// setLock reports a lock that the cluster refuses, and gives it up.
func (m *Mirror) setLock(ctx context.Context, l lock, name string) error {
	_, err := m.Policies.SetLock(ctx, l.GroupID, api.LockSet{Days: l.Days, QuotaBytes: l.QuotaBytes})
	if errors.Is(err, api.ErrInvalid) {
		m.Proc.Event("error", "lock.shortened", api.Step(fmt.Sprintf("the %d-day lock of group %s was not restored from the backup: %v. Set it again with", l.Days, name, err),
			fmt.Sprintf("weir group lock %s %d", shell.Word(name), l.Days)))
		return nil
	}
	return err
}
