package judge

import (
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/target/shell"
)

// checkPlan reports a protected machine that the site's plans are not known to start. A site
// without plans expects none.
func (j *judgement) checkPlan() {
	excluded := slices.ContainsFunc(j.Plans, func(p api.PlanSummary) bool { return slices.Contains(p.Excluded, j.Group.ID) })
	switch plan, entry := api.PlanOf(j.Plans, j.Group.ID); {
	case len(j.Plans) == 0 || j.out.Protector == "" || j.out.Away || describe.Retired(j.Cluster) || plan == "" && excluded:
	case len(j.Volumes) == 0:
		j.report(atRisk, api.RuleUnprotected, "no plan can start machine "+j.out.Name+" until its first copy is complete",
			api.Step("to follow its progress"+onGateway(j.Group), j.detailsCommand()))
	case entry.Unchecked:
		j.add(finding{
			effect: atRisk,
			rule:   api.RuleUnplanned,
			nextAt: "a node",
			text:   "machine " + j.out.Name + " has joined plan " + plan + ", which has not been checked since",
			action: api.Step("the plan's node checks it within seconds, unless a drill is running; to check it now", "weir recovery check "+shell.Word(plan)),
		})
	case plan == "":
		j.add(finding{
			effect: atRisk,
			rule:   api.RuleUnplanned,
			nextAt: "a node",
			text:   "machine " + j.out.Name + " is in no recovery plan, so a failover would leave it behind",
			action: api.Steps(api.Step("get the file of a plan", "weir recovery show "+shell.Word(j.Plans[0].Name)+" --yaml > plan.yaml"),
				api.Step("add the step {others: all} for all such machines, or the line exclude: ["+j.out.Name+"] if it needs no plan; then run", "weir recovery set plan.yaml")),
		})
	}
}

// failoverCommand returns the failover of the machines that were lost together with this one.
func (j *judgement) failoverCommand() string {
	if i := slices.IndexFunc(j.Plans, func(p api.PlanSummary) bool { return p.Name == j.out.Plan }); i >= 0 {
		return j.Plans[i].FailoverCommand(describe.HomeGateway(j.Cluster))
	}
	if j.out.Kind == "" {
		return api.ServeCommand(j.name)
	}
	return j.recoveryCommand("failover")
}
