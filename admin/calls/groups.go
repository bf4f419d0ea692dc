package calls

import (
	"net/http"
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// Consistency groups.
var (
	ListGroups = declare[None, api.GroupList]("listGroups", "GET /groups", Spec{
		Summary: "Consistency groups",
	})

	GetGroup = declare[OfGroup, api.Group]("getGroup", "GET /groups/{group}", Spec{
		Summary: "One consistency group",
	})

	CreateGroup = declare[With[api.GroupCreate], api.Group]("createGroup", "POST /groups", Spec{
		Summary: "Create a group, for one machine or for several that belong together",
		Status:  http.StatusCreated,
	})

	DeleteGroup = declare[OfGroup, None]("deleteGroup", "DELETE /groups/{group}", Spec{
		Summary: "Remove a group that has no volumes, or is read-only, from the gateway; its points stay at the provider",
		State:   groupState,
	})

	PurgeGroup = declare[With[api.GroupPurge], api.GroupPurged]("purgeGroup", "POST /cluster/purge", Spec{
		Summary: "Permanently delete all points of a group that no gateway owns",
		Role:    Admin,
	})

	ChangeGroup = declare[ToGroup[api.GroupChange], api.Group]("changeGroup", "PATCH /groups/{group}", Spec{
		Summary: "Change the settings of a group; they survive a restart",
		State:   groupState,
		keeps: keeping(GetGroup, func(in *ToGroup[api.GroupChange], now api.Group, _ []byte) {
			if in.Body.Limit != nil {
				*in.Body.Limit = now.Limit.Setting()
			}
			if in.Body.Standby != nil {
				*in.Body.Standby = api.StandbyPolicy{Mode: now.Standby.Mode, Except: slices.Clone(now.Standby.Except)}
			}
		}),
	})

	DecideGroup = declare[ToGroup[api.GroupAct], api.GroupDecision]("decideGroup", "POST /groups/{group}/act", Spec{
		Summary: "Decide about a group that is read-only: restore, takeover or overwrite; the group is reopened with it",
		Role:    Admin,
		Status:  http.StatusAccepted,
		State:   historyState,
	})

	SetGroupMode = declare[ToGroup[api.GroupMode], api.GroupMode]("setGroupMode", "PUT /groups/{group}/mode", Spec{
		Summary: "Set whether a flush waits for its commit, and for how long",
		State:   modeState,
		keeps: keeping(GetGroup, func(in *ToGroup[api.GroupMode], now api.Group, _ []byte) {
			if in.Body.Mode != api.ModeAsync { // that mode has no other setting
				in.Body = now.Mode
			}
		}),
	})

	SetLimit = declare[With[api.LimitChange], api.Link]("setLimit", "PUT /limit", Spec{
		Summary: "Set the bandwidth limit of the whole gateway; it applies at once, and survives a restart",
		State:   part(GetStatus, func(s api.Status) any { return s.Limit().Setting() }),
		keeps: keeping(GetStatus, func(in *With[api.LimitChange], now api.Status, _ []byte) {
			in.Body.Zone = now.Limit().Setting().Zone
		}),
	})

	ExplainLag = declare[OfGroup, api.Lag]("explainLag", "GET /groups/{group}/lag", Spec{
		Summary: "Show why a group lags: the time of each stage of replication, and which stage is the bottleneck",
	})
)

var groupState = part(GetGroup, func(g api.Group) any {
	limit := ""
	if g.Limit != nil {
		limit = g.Limit.Schedule + " " + g.Limit.Zone
	}

	return fields{
		"name":      g.Name,
		"id":        g.ID,
		"throttle":  g.Rates.Throttle,
		"limit":     limit,
		"objective": g.ObjectiveSeconds,
		"weight":    g.Weight,
		"standby":   g.Standby,
	}
})

var modeState = part(GetGroup, func(g api.Group) any {
	return fields{"mode": g.Mode.Mode, "degrade_after": g.Mode.DegradeAfter}
})

var historyState = part(GetGroup, func(g api.Group) any {
	return fields{
		"id":          g.ID,
		"timeline":    g.Timeline,
		"replication": g.Replication,
		"choices":     g.Choices,
		"deciding":    g.Deciding,
	}
})
