package points

import (
	"context"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// SnapshotAt implements admin.Snapshots.
func (s *Catalog) SnapshotAt(ctx context.Context, group string, t time.Time, orLater bool) (api.Snapshot, error) {
	return s.selectByTime(ctx, group, cluster.TimeQuery{Time: t, Preview: true}, orLater)
}

// AssembleSnapshot implements admin.Snapshots.
func (s *Catalog) AssembleSnapshot(ctx context.Context, group string, t time.Time, report func(api.Progress)) (api.Snapshot, error) {
	return s.selectByTime(ctx, group, cluster.TimeQuery{Time: t, Report: report}, false)
}

func (s *Catalog) selectByTime(ctx context.Context, group string, q cluster.TimeQuery, orLater bool) (api.Snapshot, error) {
	id, name, err := s.restorableID(ctx, group)
	if err != nil {
		return api.Snapshot{}, err
	}
	if own := s.groups.ByID()[id.UUID]; own != nil {
		q.Source = own
	}

	selected, err := s.cluster.PointAt(ctx, id, q)
	if err != nil {
		return api.Snapshot{}, err
	}
	if selected.TooLate && !orLater {
		return api.Snapshot{}, cluster.NoPointError(q.Time, timeOf(selected.Point))
	}

	out := s.describe(name, selected.Point, false, s.suspectPoints(ctx, id.UUID[:]))
	out.Journal = selected.Journal
	out.Coverage = selected.Coverage
	return out, nil
}

func (s *Catalog) restorableID(ctx context.Context, group string) (_ ident.GroupID, name string, _ error) {
	if _, err := s.cluster.Up(); err != nil {
		return ident.GroupID{}, "", err
	}
	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()
	return s.groups.RestorableID(ctx, group)
}

// JournalActivity implements admin.Snapshots.
func (s *Catalog) JournalActivity(ctx context.Context, group string, from time.Time, step time.Duration, steps int) ([]api.JournalStep, error) {
	id, _, err := s.restorableID(ctx, group)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()

	request := &rpc.JournalActivityRequest{
		Group: id.UUID[:],
		From:  from.UnixNano(),
		Step:  int64(step),
		Steps: uint32(steps),
	}

	reply, err := rpc.NewJournalClient(s.cluster.Conn).JournalActivity(ctx, request)
	if err != nil {
		return nil, apierr.FromCluster(err)
	}

	var out []api.JournalStep
	for _, x := range reply.GetSteps() {
		changed := map[string]uint64{}
		for class, bytes := range x.GetClassBytes() {
			changed[classify.Class(class).String()] = bytes
		}
		out = append(out, api.JournalStep{Changed: changed, Covered: x.GetCovered()})
	}

	return out, nil
}
