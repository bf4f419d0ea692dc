package planservice

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/plans/planrun"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

func isServed(m api.PlanMachine) bool { return m.Serve }

// holdsOnlyData reports whether a group of attached volumes has neither a machine definition nor a
// boot loader.
func holdsOnlyData(g *rpc.GroupStatus, m api.Machine) bool {
	boots := slices.ContainsFunc(m.Definition.Disks, func(d api.MachineDisk) bool { return d.Boot > 0 })
	return g.GetMachine().GetKind() == "" && m.Source == api.MachineDetected && !boots
}

// fenceGroups fails over the groups of a request. Those that r serves are fenced at the same time,
// but served only in their steps.
func (s *Service) fenceGroups(ctx context.Context, r *runRecord, in api.FailoverGroupsRequest, report func(api.Progress)) ([]api.Failover, error) {
	var toBoot, toServe []string
	for _, id := range in.Groups {
		if machineOf(r, id).Serve {
			toServe = append(toServe, id)
		} else {
			toBoot = append(toBoot, id)
		}
	}

	var booted, served []api.Failover
	var bootErr, serveErr error
	var both sync.WaitGroup
	if len(toBoot) > 0 {
		both.Go(func() { booted, bootErr = s.failovers.FailoverGroups(ctx, limitedTo(in, toBoot), report) })
	}
	if len(toServe) > 0 {
		both.Go(func() { served, serveErr = s.failovers.FenceToServe(ctx, limitedTo(in, toServe), report) })
	}

	both.Wait()
	return append(booted, served...), errors.Join(bootErr, serveErr)
}

// throughElection repeats work for a limited time while the cluster is unavailable, because its
// error fails a machine.
func throughElection[T planrun.Prepared | planrun.VolumeResult](ctx context.Context, work func() (T, error)) (T, error) {
	result, err := work()
	giveUp := time.Now().Add(cluster.LongTimeout)
	for errors.Is(err, api.ErrUnavailable) && time.Now().Before(giveUp) && backoff.Sleep(ctx, daemon.ProgressInterval) == nil {
		result, err = work()
	}
	return result, err
}

// Serve implements planrun.Volumes.
func (w *worker) Serve(ctx context.Context, run api.Run, m api.RunMachine) (planrun.VolumeResult, error) {
	defer w.report(api.Progress{})
	result, err := throughElection(ctx, func() (planrun.VolumeResult, error) { return w.serve(ctx, run, m) })
	if err != nil {
		r := refusalOf(err)
		result.Advice = r.advice
		return result, errors.New(r.cause)
	}
	return result, nil
}

func (w *worker) serve(ctx context.Context, run api.Run, m api.RunMachine) (out planrun.VolumeResult, _ error) {
	groups, err := w.groups(ctx)
	if err != nil {
		return out, err
	}
	if g := groups[m.GroupID]; !leftHome(g) {
		return out, fmt.Errorf("gateway %s has taken the group in the meantime", g.GetGatewayName())
	}

	in := api.FailoverGroupsRequest{Groups: []string{m.GroupID}, Serve: true, Disks: map[string]string{}}
	for _, d := range m.Disks {
		in.Disks[d.Volume] = d.Place
	}

	call := w.failovers.FailoverGroups
	if run.Kind == api.RunMove {
		call = w.failovers.ServeMoved
	}

	list, err := call(ctx, in, w.report)
	if err != nil {
		return out, err
	}

	f := list[0]
	out.Served = f.Served
	out.Warnings = bounded(lostWarning(f.LostRanges), f.Served.Warnings)
	out.Served.Warnings, out.Served.Steps = nil, nil // they would only enlarge the record

	if run.Kind == api.RunFailover {
		out.Warnings = append(out.Warnings, lossWarning(f)...)
	}
	return out, nil
}

// CheckPoint implements planrun.Volumes.
func (w *worker) CheckPoint(ctx context.Context, m api.RunMachine) (planrun.VolumeResult, error) {
	return throughElection(ctx, func() (planrun.VolumeResult, error) { return w.checkPoint(ctx, m) })
}

func (w *worker) checkPoint(ctx context.Context, m api.RunMachine) (out planrun.VolumeResult, _ error) {
	point, _, err := w.findPoint(ctx, m)
	if err != nil {
		return out, err
	}

	lost, err := w.cluster.LostRanges(ctx, point)
	if err != nil {
		return out, err
	}
	if len(lost) > 0 {
		return out, fmt.Errorf("these ranges are lost: %s", lost.Text())
	}
	if rpc.AllPartial(point.GetVolumes()) {
		return out, errors.New("none of its volumes had finished its first sync")
	}

	var f findings
	for _, v := range point.GetVolumes() {
		if v.GetPartial() {
			f.warn("Volume %s was not checked, because its first sync was not complete. A failover to this point leaves it out.", v.GetName())
			continue
		}
		n, err := w.cluster.ReadSample(ctx, point, v.GetName())
		out.BytesRead += n
		if err != nil {
			return out, fmt.Errorf("volume %s: %w", v.GetName(), err)
		}
	}

	unchecked := f.Warnings
	w.checkServing(ctx, &f, []string{m.GroupID})
	out.Warnings = bounded(f.Problems, unchecked)
	return out, nil
}

// checkServing asks the gateways of this site whether they could serve the groups with the IDs.
func (s *Service) checkServing(ctx context.Context, f *findings, ids []string) {
	if len(ids) == 0 {
		return
	}

	list, err := s.failovers.FailoverGroups(ctx, api.FailoverGroupsRequest{
		Groups: ids,
		Serve:  true,
		DryRun: true,
	}, func(api.Progress) {})
	if err != nil {
		r := refusalOf(err)
		f.AddProblem("A failover could not serve the volumes: "+r.cause, r.advice)
		return
	}

	for _, one := range list {
		f.Warnings = append(f.Warnings, one.Served.Warnings...)
		if one.Served.Copied {
			f.warn("%s is served only when that copy is complete, and only from its newest point.", one.Name)
		} else if one.Clone != nil {
			f.warn("%s lacks a usable standby disk, so a failover must write one before it serves the volumes.", one.Name)
		}
	}
}

// gatewayStates describes the gateways of this site, so that readiness is checked again when one of
// them comes or goes.
func (s *Service) gatewayStates() (states []string) {
	st := s.cluster.CachedStatus()
	for _, name := range describe.StandbyGateways(st, s.node()) {
		states = append(states, fmt.Sprint(name, describe.GatewayGone(st.GetGroups(), name)))
	}
	return states
}
