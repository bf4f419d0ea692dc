package planrun

import (
	"context"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// Volumes does the work for the groups that a plan serves instead of booting them. Its methods are
// called concurrently, and again when a run resumes.
type Volumes interface {
	// Serve returns when a gateway of the standby site serves the group.
	Serve(ctx context.Context, run api.Run, m api.RunMachine) (VolumeResult, error)
	// CheckPoint returns an error if the recovery point of a drill could not be served.
	CheckPoint(ctx context.Context, m api.RunMachine) (VolumeResult, error)
}

// VolumeResult is what a report says about a served group.
type VolumeResult struct {
	Advice    string // for an error: whole sentences with their commands
	Served    *api.Served
	BytesRead int64
	Warnings  []string
}

// runVolumes is run for a group that needs no hypervisor.
func (m *machine) runVolumes(ctx context.Context) error {
	if m.off {
		return m.record(ctx, func(r *api.RunMachine) { r.Phase, r.Result = api.MachineDone, api.ResultDefined })
	}
	if err := m.record(ctx, func(r *api.RunMachine) { r.Phase, r.Started = api.MachinePreparing, time.Now() }); err != nil {
		return err
	}

	result, err := m.serveOrCheck(ctx)
	return m.record(ctx, func(r *api.RunMachine) {
		r.Phase, r.Result = api.MachineDone, api.ResultPassed
		r.Ended = time.Now()
		r.Served = result.Served
		r.BytesRead = result.BytesRead
		r.Warnings = result.Warnings
		if err != nil {
			r.Result, r.Explanation = api.ResultFailed, strings.TrimSpace(err.Error()+" "+result.Advice)
		}
	})
}

func (m *machine) serveOrCheck(ctx context.Context) (VolumeResult, error) {
	if m.kind == api.RunDrill {
		result, err := m.Volumes.CheckPoint(ctx, m.current())
		return result, failed("Its recovery point is not usable", err)
	}
	result, err := m.Volumes.Serve(ctx, m.runRecord.current(), m.current())
	if err == nil {
		err = sleep(ctx, seconds(m.plan.WaitSeconds))
	}
	return result, failed("It could not be served", err)
}
