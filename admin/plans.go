package admin

import (
	"context"
	"net/http"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Plans manages recovery plans, which all nodes share. Only providers offer it. A change is
// committed when its method returns.
type Plans interface {
	Plans(ctx context.Context) (api.PlanList, error)
	Plan(ctx context.Context, name string) (api.PlanStatus, error)
	// DraftPlan returns a plan file for the groups of a gateway, or of all gateways, that are in no
	// other plan.
	DraftPlan(ctx context.Context, name, gateway string) (api.PlanSet, error)
	// SetPlan returns api.ErrInvalid for a bad plan, and then changes nothing. A valid plan is
	// stored even if it is not ready.
	SetPlan(ctx context.Context, name string, in api.PlanSet) (api.PlanStatus, error)
	DeletePlan(ctx context.Context, name string, force bool) error
	CheckPlan(ctx context.Context, name string) (api.PlanStatus, error)
}

// Runs executes recovery plans. A run belongs to its node, and continues when the caller's ctx
// ends. A run that fails is a result, not an error.
type Runs interface {
	// Drill starts a drill or joins the running one, and returns when it is cleaned up or kept.
	Drill(ctx context.Context, in api.DrillRequest, report func(api.Progress)) (api.Run, error)
	// FailoverPlan starts a failover, or continues the one that has fenced the groups, and returns
	// when it has a result.
	FailoverPlan(ctx context.Context, in api.PlanFailoverRequest, report func(api.Progress)) (api.Run, error)
	// ReviewFailover says what FailoverPlan would do, and changes nothing.
	ReviewFailover(ctx context.Context, in api.PlanFailoverRequest) (api.PlanReview, error)
	// CutoverVolumes is like PlanCutovers.CutoverPlan for attached volumes, which need not be in a plan.
	// It returns an error unless a gateway of this site serves all of them.
	CutoverVolumes(ctx context.Context, in api.MoveRequest, report func(api.Progress)) (api.Move, error)
	// StopRun ends the plan's unfinished run. That needs force unless it is a drill.
	StopRun(ctx context.Context, plan string, force bool, report func(api.Progress)) (api.Run, error)
	Runs(ctx context.Context, plan string) ([]api.Run, error)
	// Run returns the run with the given ID, or the newest for "latest".
	Run(ctx context.Context, plan, id string) (api.Run, error)
	// Screenshot returns a PNG image.
	Screenshot(ctx context.Context, plan, id, groupID string) ([]byte, error)
}

// PlanCutovers moves the machines of a recovery plan. Only providers offer it.
type PlanCutovers interface {
	// CutoverPlan fences no group before all are verified. Calling it again continues an
	// interrupted or failed move.
	CutoverPlan(ctx context.Context, in api.PlanCutoverRequest, report func(api.Progress)) (api.Run, error)
}

func planRoutes(b Backend) []*route {
	return []*route{
		jsonRoute(calls.ListPlans, func(ctx context.Context, _ calls.None) (api.PlanList, error) { return b.Plans.Plans(ctx) }),
		jsonRoute(calls.GetPlan, func(ctx context.Context, in calls.OfPlan) (api.PlanStatus, error) { return b.Plans.Plan(ctx, in.Plan) }),
		jsonRoute(calls.DraftPlan, func(ctx context.Context, in calls.DraftPlanIn) (api.PlanSet, error) {
			return b.Plans.DraftPlan(ctx, in.Plan, in.Gateway)
		}),
		jsonRoute(calls.SetPlan, func(ctx context.Context, in calls.SetPlanIn) (api.PlanStatus, error) {
			return b.Plans.SetPlan(ctx, in.Plan, in.Body)
		}),
		emptyRoute(calls.DeletePlan, func(ctx context.Context, in calls.DeletePlanIn) error {
			return b.Plans.DeletePlan(ctx, in.Plan, in.Force)
		}),
		jsonRoute(calls.CheckPlan, func(ctx context.Context, in calls.OfPlan) (api.PlanStatus, error) {
			return b.Plans.CheckPlan(ctx, in.Plan)
		}),
		progressRoute(calls.Drill, func(ctx context.Context, in api.DrillRequest, report func(api.Progress)) (api.Run, error) {
			copyTime(in.At, &in.Time)
			return b.Runs.Drill(ctx, in, report)
		}),
		jsonRoute(calls.ReviewFailover, func(ctx context.Context, in api.PlanFailoverRequest) (api.PlanReview, error) {
			copyTime(in.At, &in.Time)
			return b.Runs.ReviewFailover(ctx, in)
		}),
		progressRoute(calls.FailoverPlan, func(ctx context.Context, in api.PlanFailoverRequest, report func(api.Progress)) (api.Run, error) {
			copyTime(in.At, &in.Time)
			return b.Runs.FailoverPlan(ctx, in, report)
		}),
		progressRoute(calls.CutoverPlan, b.PlanCutovers.CutoverPlan),
		progressRoute(calls.StopRun, func(ctx context.Context, in calls.StopRunIn, report func(api.Progress)) (api.Run, error) {
			return b.Runs.StopRun(ctx, in.Plan, in.Force, report)
		}),
		jsonRoute(calls.ListRuns, func(ctx context.Context, in calls.OfPlan) (api.RunList, error) {
			items, err := b.Runs.Runs(ctx, in.Plan)
			return api.RunList{Items: items}, err
		}),
		jsonRoute(calls.GetRun, func(ctx context.Context, in calls.OfRun) (api.Run, error) { return b.Runs.Run(ctx, in.Plan, in.Run) }),
		bytesRoute(calls.GetScreenshot, func(ctx context.Context, in calls.ScreenshotIn, w http.ResponseWriter) error {
			image, err := b.Runs.Screenshot(ctx, in.Plan, in.Run, in.Group)
			if err != nil {
				return err
			}
			w.Header().Set("Content-Type", "image/png")
			_, err = w.Write(image)
			return err
		}),
	}
}

// Plans implements web.Source.
func (p pageSource) Plans(ctx context.Context) (api.PlanList, error) {
	return p.backend.Plans.Plans(ctx)
}

// Runs implements web.Source.
func (p pageSource) Runs(ctx context.Context, plan string) ([]api.Run, error) {
	return p.backend.Runs.Runs(ctx, plan)
}

// ReviewFailover implements web.Source.
func (p pageSource) ReviewFailover(ctx context.Context, in api.PlanFailoverRequest) (api.PlanReview, error) {
	return p.backend.Runs.ReviewFailover(ctx, in)
}
