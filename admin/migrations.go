package admin

import (
	"context"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/target/shell"
)

// Migrations moves a group's machines to its standby disks.
type Migrations interface {
	// Migration returns the group's latest migration, or api.ErrNotFound if there has been none.
	Migration(ctx context.Context, group string) (api.Migration, error)
	// StartMigration checks the source and the destination and starts a migration. It returns
	// api.ErrConflict if one is active.
	StartMigration(ctx context.Context, group string, m api.MigrationStart) (api.Migration, error)
	// Cutover runs the cutover, or resumes one that was interrupted.
	Cutover(ctx context.Context, group string, report func(api.Progress)) (api.Migration, error)
	// AbortMigration ends a migration before its point of no return; nothing else changes.
	AbortMigration(ctx context.Context, group string) (api.Migration, error)
	// CloseMigration durably ends the alerts about a group that was cut over. It deletes nothing.
	CloseMigration(ctx context.Context, group string) (api.Migration, error)
}

// Failovers lets the standby site take over a group whose gateway is lost. Only providers offer it.
type Failovers interface {
	// Failovers lists, for each group with a recovery point, the state that a failover would start
	// from or has started from.
	Failovers(ctx context.Context) ([]api.Failover, error)
	// Failover fences the group and releases one standby disk for each volume, at the newest
	// recovery point. Calling it again completes an interrupted failover. If the gateway is still
	// online or a volume has no disk, it returns api.ErrConflict before fencing anything.
	Failover(ctx context.Context, in api.FailoverRequest, report func(api.Progress)) (api.Failover, error)
	// FailoverGroups is Failover for several groups. If one of them is refused, none is fenced.
	// After that, a group that fails does not stop the others.
	FailoverGroups(ctx context.Context, in api.FailoverGroupsRequest, report func(api.Progress)) ([]api.Failover, error)
	// FinishMove makes the gateways that serve the volumes of another gateway their home. It deletes
	// no data, and calling it again completes an interrupted call.
	FinishMove(ctx context.Context, in api.MoveRequest, report func(api.Progress)) (api.FinishedMove, error)
}

// Failbacks brings a group back to the gateway that it was cut over from.
type Failbacks interface {
	// StartFailback starts a failback, or returns the one in progress. It returns api.ErrConflict
	// if this gateway already owns the group.
	StartFailback(ctx context.Context, group string, in api.FailbackStart) (api.Failback, error)
	// Failback returns the failback that is in progress or has failed, or api.ErrNotFound.
	Failback(ctx context.Context, group string) (api.Failback, error)
	// StopFailback cancels the failback and removes the data that it fetched. Nothing else changes.
	StopFailback(ctx context.Context, group string) error
}

func migrationRoutes(b Backend) []*route {
	return []*route{
		jsonRoute(calls.GetMigration, func(ctx context.Context, in calls.OfGroup) (api.Migration, error) {
			return b.Migrations.Migration(ctx, in.Group)
		}),
		jsonRoute(calls.StartMigration, func(ctx context.Context, in calls.ToGroup[api.MigrationStart]) (api.Migration, error) {
			return b.Migrations.StartMigration(ctx, in.Group, in.Body)
		}),
		progressRoute(calls.Cutover, func(ctx context.Context, in calls.OfGroup, report func(api.Progress)) (api.Migration, error) {
			return b.Migrations.Cutover(ctx, in.Group, report)
		}),
		jsonRoute(calls.AbortMigration, func(ctx context.Context, in calls.OfGroup) (api.Migration, error) {
			return b.Migrations.AbortMigration(ctx, in.Group)
		}),
		jsonRoute(calls.CloseMigration, func(ctx context.Context, in calls.OfGroup) (api.Migration, error) {
			return b.Migrations.CloseMigration(ctx, in.Group)
		}),
		progressRoute(calls.CutoverVolumes, func(ctx context.Context, in calls.With[api.MoveRequest], report func(api.Progress)) (api.Move, error) {
			return b.Runs.CutoverVolumes(ctx, in.Body, report)
		}),
		progressRoute(calls.FinishMove, func(ctx context.Context, in calls.With[api.MoveRequest], report func(api.Progress)) (api.FinishedMove, error) {
			done, err := b.Failovers.FinishMove(ctx, in.Body, report)
			if err != nil || in.Body.DryRun {
				return done, err
			}

			done.Notes = append(done.Notes, adviceAfterFinish(b.Overview.Status(), done)...)
			return done, nil
		}),
		jsonRoute(calls.ListFailovers, func(ctx context.Context, _ calls.None) (api.FailoverList, error) {
			items, err := b.Failovers.Failovers(ctx)
			return api.FailoverList{Items: items}, err
		}),
		progressRoute(calls.Failover, func(ctx context.Context, in api.FailoverRequest, report func(api.Progress)) (api.Failover, error) {
			if in.Disks == nil {
				in.Disks = map[string]string{}
			}
			return b.Failovers.Failover(ctx, in, report)
		}),
		progressRoute(calls.FailoverGroups, func(ctx context.Context, in api.FailoverGroupsRequest, report func(api.Progress)) (api.FailoverList, error) {
			if err := (pointLabels{b}).resolveFailover(ctx, &in, report); err != nil {
				return api.FailoverList{}, err
			}
			items, err := b.Failovers.FailoverGroups(ctx, in, report)
			return api.FailoverList{Items: items}, err
		}),
		jsonRoute(calls.GetFailback, func(ctx context.Context, in calls.OfGroup) (api.Failback, error) {
			return b.Failbacks.Failback(ctx, in.Group)
		}),
		jsonRoute(calls.StartFailback, func(ctx context.Context, in calls.ToGroup[api.FailbackStart]) (api.Failback, error) {
			return b.Failbacks.StartFailback(ctx, in.Group, in.Body)
		}),
		emptyRoute(calls.StopFailback, func(ctx context.Context, in calls.OfGroup) error {
			return b.Failbacks.StopFailback(ctx, in.Group)
		}),
	}
}

// adviceAfterFinish returns what remains to be done at the new home.
func adviceAfterFinish(st api.Status, done api.FinishedMove) (notes []string) {
	alone := false
	for _, g := range done.Groups {
		seen, _ := st.Group(g.ID) // nothing is advised for an unknown group
		alone = alone || seen.Recovery.OneComputer || !seen.Attached()

		plan, _ := api.PlanOf(st.Plans, g.ID)
		note := api.Step("Plan "+plan+" would fail groups over to where they already are. Remove them from it, or delete it", "weir recovery delete "+shell.Word(plan))
		if plan != "" && !slices.Contains(notes, note) {
			notes = append(notes, note)
		}
	}

	if alone {
		notes = append(notes, api.OneComputerAdvice)
	}
	return notes
}
