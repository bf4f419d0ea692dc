package outcome

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// recovery describes the calls for machines, plans, migrations, failovers and failbacks.
func recovery() []describer {
	return []describer{
		call(calls.ProtectVMs, vmsProtected),
		call(calls.EnrollServer, func(_ calls.EnrollServerIn, e api.Enrollment) Outcome {
			return say(OK, "Server %s is enrolled. Its protection begins when the command runs there.", e.Machine)
		}),
		call(calls.StopProtection, func(_ calls.OfMachine, p api.Protection) Outcome {
			return say(OK, "Machine %s is no longer protected.", p.Machine)
		}),
		call(calls.RetireMachine, func(_ calls.RetireMachineIn, r api.Retirement) Outcome {
			return say(OK, "Machine %s is retired. Its recovery points are deleted at %s.", r.Machine, api.TimeText(r.FreeAt))
		}),
		call(calls.CancelRetirement, func(calls.OfMachine, calls.None) Outcome { return say(OK, "The retirement is canceled.") }),
		job(calls.RestoreMachine, machineRestored),

		call(calls.SetPlan, func(_ calls.SetPlanIn, p api.PlanStatus) Outcome {
			if !p.Readiness.Ready() {
				return say(Warning, "Plan %s is saved, but is not ready.", p.Name)
			}
			return say(OK, "Plan %s is saved.", p.Name)
		}),
		call(calls.CheckPlan, func(_ calls.OfPlan, p api.PlanStatus) Outcome {
			if !p.Readiness.Ready() {
				return say(Failed, "Plan %s is not ready.", p.Name).but(p.Readiness.Cause)
			}
			return say(OK, "Plan %s is ready.", p.Name).but(p.Readiness.Warnings...)
		}),
		job(calls.Drill, planRun),
		job(calls.FailoverPlan, planRun),
		job(calls.CutoverPlan, planRun),
		job(calls.StopRun, func(r api.Run) Outcome { return say(OK, "The %s has ended.", r.Kind).but(r.Error) }),

		call(calls.StartMigration, func(_ calls.ToGroup[api.MigrationStart], m api.Migration) Outcome { return migration(m) }),
		call(calls.AbortMigration, func(_ calls.OfGroup, m api.Migration) Outcome { return migration(m) }),
		call(calls.CloseMigration, func(_ calls.OfGroup, m api.Migration) Outcome { return migration(m) }),
		job(calls.Cutover, migration),
		job(calls.CutoverVolumes, volumesMoved),
		job(calls.FinishMove, moveFinished),

		job(calls.FailoverGroups, failedOver),
		call(calls.RequestFailback, func(_ calls.With[api.FailbackRequest], r api.FailbackRun) Outcome { return failback(r) }),
		call(calls.CancelFailback, func(_ calls.With[api.FailbackCancel], r api.FailbackRun) Outcome { return failback(r) }),
	}
}

func vmsProtected(_ calls.With[api.VMProtect], r api.VMProtectResult) Outcome {
	out := say(OK, "Weir protects %s.", english.Plural(len(r.Items), "selected VM", ""))
	for _, vm := range r.Skipped {
		if vm.Failed {
			out = out.but(fmt.Sprintf("VM %s is not protected: %s", vm.Name, vm.Reason))
		}
	}
	return out
}

func machineRestored(r api.MachineRestored) Outcome {
	out := say(OK, "VM %s is restored and verified.", r.Domain)
	if r.CompareLater {
		out = say(OK, "VM %s is restored. Its disks are still being compared with the point.", r.Domain)
	}

	if r.Started {
		out = out.and("It has been started.")
	} else {
		out = out.and("It is not running.")
	}

	if r.Undo != "" {
		out = out.and("To undo the restore, restore snapshot %s.", r.Undo)
	}
	if len(r.Lost) > 0 {
		out = out.but("the point has no good copy of " + r.Lost.Text())
	}
	if len(r.Untracked) > 0 {
		out = out.but("untracked changes were removed from " + strings.Join(r.Untracked, ", ") + ", and no snapshot has them")
	}
	return out
}

func planRun(r api.Run) Outcome {
	var out Outcome
	switch r.Result {
	case "":
		out = say(Begun, "The %s is running.", r.Kind)
	case "failed":
		out = say(Failed, "The %s has failed.", r.Kind)
	case "cancelled":
		out = say(Warning, "The %s was canceled.", r.Kind)
	default:
		out = say(OK, "The %s has finished.", r.Kind)
	}
	return out.but(r.Error)
}

func migration(m api.Migration) Outcome {
	switch {
	case m.Closed:
		return say(OK, "The migration is closed.")
	case m.State == "done":
		return say(OK, "The destination has the group.")
	case m.State == "aborted":
		return say(OK, "The migration is canceled.")
	case m.State == "following":
		return say(Begun, "The migration is waiting for the cutover.").but(m.Error)
	}
	return say(Warning, "The cutover is not finished.").but(m.Error)
}

func volumesMoved(m api.Move) Outcome {
	return failedOver(api.FailoverList{Items: m.Groups}).but(m.Notes...)
}

func moveFinished(m api.FinishedMove) Outcome {
	out := say(OK, "The move is finished.")
	switch {
	case len(m.Groups) == 0:
		out = say(Unchanged, "No volumes of gateway %s were waiting for the end of their move.", m.Gateway)
	case m.Revoked:
		out = out.and("Gateway %s is revoked.", m.Gateway)
	default:
		out = out.and("Gateway %s is not revoked, because %s.", m.Gateway, m.Remains)
	}

	if len(m.Leftovers) > 0 {
		out = out.and(api.KeepOldDisks, m.Gateway)
	}
	for _, left := range m.Leftovers {
		out.Text += fmt.Sprintf("\n– volume %s: %s, and directory %s", left.Volume, left.Path, left.Directory)
	}
	return out.but(m.Notes...)
}

func failedOver(list api.FailoverList) Outcome {
	var sentences, problems []string
	for _, f := range list.Items {
		switch {
		case f.Served != nil:
			sentences = append(sentences, fmt.Sprintf("Gateway %s serves the volumes of %s.", f.Served.Gateway, cmp.Or(f.Served.Home, f.Name)))
			problems = append(problems, f.Served.Warnings...)
		case f.State == "done":
			sentences = append(sentences, fmt.Sprintf("The disks of %s are ready.", f.Name))
		default:
			sentences = append(sentences, fmt.Sprintf("The failover of %s is not finished.", f.Name))
			problems = append(problems, fmt.Sprintf("the state of %s is %s", f.Name, f.State))
		}

		problems = append(problems, f.Error)
		if len(f.LostRanges) > 0 {
			problems = append(problems, "the point has no good copy of "+f.LostRanges.Text())
		}
	}

	if len(sentences) == 0 {
		return say(Unchanged, "Nothing was failed over.")
	}
	return say(OK, "%s", strings.Join(sentences, " ")).but(problems...)
}

func failback(r api.FailbackRun) Outcome {
	out := say(Begun, "Failback of %s: %s.", r.Title(), r.Text())
	if left := r.LeftOut(); len(left) > 0 {
		return out.but("these stay at the standby site: " + strings.Join(left, ", "))
	}
	return out
}
