package calls

import (
	"net/http"

	"github.com/weirstor/weir/admin/api"
)

// Moving a group's machines between sites: migration, failover and failback.
var (
	GetMigration = declare[OfGroup, api.Migration]("getMigration", "GET /groups/{group}/migration", Spec{
		Summary: "The group's latest migration and what a cutover would wait for",
	})

	StartMigration = declare[ToGroup[api.MigrationStart], api.Migration]("startMigration", "POST /groups/{group}/migration", Spec{
		Summary:   "Check both sites, and start a migration",
		Status:    http.StatusCreated,
		State:     migrationState,
		forAdmins: adminIf(func(in ToGroup[api.MigrationStart]) bool { return len(in.Body.Places) > 0 }),
	})

	Cutover = declare[OfGroup, api.Migration]("cutover", "POST /groups/{group}/migration/cutover", Spec{
		Summary: "Send the last writes, fence the group at the source, and release the disks to the destination",
		Long:    true,
	})

	AbortMigration = declare[OfGroup, api.Migration]("abortMigration", "DELETE /groups/{group}/migration", Spec{
		Summary: "End a migration before its point of no return",
		State:   migrationState,
	})

	CloseMigration = declare[OfGroup, api.Migration]("closeMigration", "POST /groups/{group}/migration/close", Spec{
		Summary: "Close a finished migration, whose machines need no protection from Weir",
	})

	CutoverVolumes = declare[With[api.MoveRequest], api.Move]("cutoverVolumes", "POST /moves", Spec{
		Summary: "Cut over the groups of a gateway, and serve or start them at this site, or continue doing so; at a provider",
		Role:    Admin,
		Long:    true,
	})

	FinishMove = declare[With[api.MoveRequest], api.FinishedMove]("finishMove", "POST /moves/finish", Spec{
		Summary: "Make this site the home of the groups that have moved here from a gateway, and revoke that gateway if it has nothing else; at a provider",
		Role:    Admin,
		Long:    true,
	})

	ListFailovers = declare[None, api.FailoverList]("listFailovers", "GET /failovers", Spec{
		Summary: "Show what a failover of each group would start, or has started; at a provider",
	})

	Failover = declare[api.FailoverRequest, api.Failover]("failover", "POST /failovers", Spec{
		Summary: "Fence a group whose gateway is gone, and make its standby disks ready to start on; at a provider",
		Role:    Admin,
		Long:    true,
	})

	FailoverGroups = declare[api.FailoverGroupsRequest, api.FailoverList]("failoverGroups", "POST /failovers/groups", Spec{
		Summary: "Fail over several groups, or all groups of a gateway; at a provider",
		Role:    Admin,
		Long:    true,
	})

	GetFailback = declare[OfGroup, api.Failback]("getFailback", "GET /groups/{group}/failback", Spec{
		Summary: "The progress of a failback to this gateway",
	})

	StartFailback = declare[ToGroup[api.FailbackStart], api.Failback]("startFailback", "POST /groups/{group}/failback", Spec{
		Summary:   "Start a failback: keep this gateway up to date with a group that another one serves, and take the group when it is handed over",
		Status:    http.StatusAccepted,
		forAdmins: adminIf(func(in ToGroup[api.FailbackStart]) bool { return in.Body.Lost }),
	})

	StopFailback = declare[OfGroup, None]("stopFailback", "DELETE /groups/{group}/failback", Spec{
		Summary: "Cancel a failback; the volumes on this gateway stay unchanged",
		State:   noState,
	})
)

var migrationState = part(GetMigration, func(m api.Migration) any {
	return fields{"group": m.Group, "state": m.State}
})
