package calls

import (
	"github.com/weirstor/weir/admin/api"
)

// Recovery plans and their runs.
var (
	ListPlans = declare[None, api.PlanList]("listPlans", "GET /recovery/plans", Spec{
		Summary: "The recovery plans with their readiness and last drills, and the groups that are in no plan; at a provider",
	})

	GetPlan = declare[OfPlan, api.PlanStatus]("getPlan", "GET /recovery/plans/{plan}", Spec{
		Summary: "A recovery plan and its readiness; at a provider",
	})

	DraftPlan = declare[DraftPlanIn, api.PlanSet]("draftPlan", "GET /recovery/plans/{plan}/draft", Spec{
		Summary: "A plan file for the groups that are in no other plan; at a provider",
	})

	SetPlan = declare[SetPlanIn, api.PlanStatus]("setPlan", "PUT /recovery/plans/{plan}", Spec{
		Summary: "Create or replace a recovery plan, and check its readiness; at a provider",
		Role:    Admin,
		State:   planState,
	})

	DeletePlan = declare[DeletePlanIn, None]("deletePlan", "DELETE /recovery/plans/{plan}", Spec{
		Summary: "Delete a recovery plan and its reports; at a provider",
		Role:    Admin,
		State:   planState,
	})

	CheckPlan = declare[OfPlan, api.PlanStatus]("checkPlan", "POST /recovery/plans/{plan}/check", Spec{
		Summary: "Check the readiness of a recovery plan now; at a provider",
	})

	Drill = declare[api.DrillRequest, api.Run]("drill", "POST /recovery/plans/{plan}/drill", Spec{
		Summary: "Boot a plan's machines from clones on an isolated network, or follow the drill that is running; at a provider",
		Long:    true,
	})

	FailoverPlan = declare[api.PlanFailoverRequest, api.Run]("failoverPlan", "POST /recovery/plans/{plan}/failover", Spec{
		Summary: "Fence all groups of a plan and start their machines, or continue doing so; at a provider",
		Role:    Admin,
		Long:    true,
	})

	ReviewFailover = declare[api.PlanFailoverRequest, api.PlanReview]("reviewFailover", "GET /recovery/plans/{plan}/review", Spec{
		Summary: "What a failover of a plan would do with each machine; at a provider",
		Role:    Admin,
	})

	CutoverPlan = declare[api.PlanCutoverRequest, api.Run]("cutoverPlan", "POST /recovery/plans/{plan}/cutover", Spec{
		Summary: "Cut over the groups of a plan and start their machines, or continue doing so; at a provider",
		Long:    true,
	})

	StopRun = declare[StopRunIn, api.Run]("stopRun", "POST /recovery/plans/{plan}/stop", Spec{
		Summary:   "End a plan's drill and remove its machines; at a provider",
		Long:      true,
		forAdmins: adminIf(func(in StopRunIn) bool { return in.Force }),
	})

	ListRuns = declare[OfPlan, api.RunList]("listRuns", "GET /recovery/plans/{plan}/runs", Spec{
		Summary: "The reports of a plan's runs, the newest first; at a provider",
	})

	GetRun = declare[OfRun, api.Run]("getRun", "GET /recovery/plans/{plan}/runs/{run}", Spec{
		Summary: "The report of a run, or its progress; at a provider",
	})

	GetScreenshot = declare[ScreenshotIn, Bytes]("getScreenshot", "GET /recovery/plans/{plan}/runs/{run}/screenshots/{group}", Spec{
		Summary: "A machine's screen at the end of its checks (image/png); at the run's node",
		Role:    Operator,
	})
)

var planState = part(GetPlan, func(p api.PlanStatus) any { return fields{"node": p.Node, "plan": p.Plan} })

// OfPlan names a recovery plan.
type OfPlan struct {
	Plan string `path:"plan"`
}

// DraftPlanIn is the input of DraftPlan.
type DraftPlanIn struct {
	Plan    string `path:"plan"`
	Gateway string `query:"gateway" doc:"only the groups of this gateway"`
}

// SetPlanIn is the input of SetPlan.
type SetPlanIn struct {
	Plan string `path:"plan"`
	Body api.PlanSet
}

// DeletePlanIn is the input of DeletePlan.
type DeletePlanIn struct {
	Plan  string `path:"plan"`
	Force bool   `query:"force" doc:"although a run has not finished; its machines and clones are left behind"`
}

// StopRunIn is the input of StopRun.
type StopRunIn struct {
	Plan  string `path:"plan"`
	Force bool   `query:"force" doc:"also end a failover or move; the machines that it has started keep running"`
}

// OfRun names a run of a recovery plan.
type OfRun struct {
	Plan string `path:"plan"`
	Run  string `path:"run" doc:"its ID, or latest"`
}

// ScreenshotIn is the input of GetScreenshot.
type ScreenshotIn struct {
	OfRun
	Group string `path:"group" doc:"UUID"`
}
