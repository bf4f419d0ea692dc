package admin

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/audit"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/web"
)

// pageSource supplies the pages with data from the shared status cache, the event log and the
// Backend.
type pageSource struct {
	backend  Backend
	status   *statusCache
	eventLog *EventLog
	jobs     jobService
	gate     *auth.Gate
	audit    *auditor
}

var _ web.Source = pageSource{}

// Status implements web.Source.
func (p pageSource) Status() api.Status { return p.status.get() }

// Events implements web.Source.
func (p pageSource) Events(seq uint64) []api.Event { return p.eventLog.Since(seq) }

// Jobs implements web.Source.
func (p pageSource) Jobs() []api.Job { return p.jobs.list() }

// Users implements web.Source.
func (p pageSource) Users() []api.User { return p.gate.Users() }

// Tokens implements web.Source.
func (p pageSource) Tokens() []api.Token { return p.gate.Tokens() }

// Audit implements web.Source.
func (p pageSource) Audit(before uint64, limit int) (api.AuditList, error) {
	return p.audit.page(audit.Filter{Before: before}, limit)
}

// The following methods of web.Source read from the Backend.

func (p pageSource) Counters() api.Status {
	return p.backend.Overview.Counters()
}

func (p pageSource) Sessions() []api.Session {
	return p.backend.Access.Sessions()
}

func (p pageSource) Alerts() api.Alerts {
	return p.backend.Alerter.Alerts()
}

func (p pageSource) SiteReport() (api.SiteReport, error) {
	return p.backend.Alerter.SiteReport()
}

func (p pageSource) Access(ctx context.Context, volume string) (api.Access, error) {
	return p.backend.Access.Access(ctx, volume)
}

func (p pageSource) AttachSteps(ctx context.Context, in api.AttachRequest, reachedAt string) (api.AttachSteps, error) {
	return p.backend.Access.AttachSteps(ctx, in, reachedAt)
}

func (p pageSource) VolumeTraffic(ctx context.Context, volume string) (api.VolumeTraffic, error) {
	return p.backend.Volumes.VolumeTraffic(ctx, volume)
}

func (p pageSource) GatewayTraffic(ctx context.Context) (api.GatewayTraffic, error) {
	return p.backend.Volumes.GatewayTraffic(ctx)
}

func (p pageSource) SourceDisks(ctx context.Context) ([]api.GatewayDisk, error) {
	return p.backend.Importer.SourceDisks(ctx)
}

func (p pageSource) DiskCandidates(ctx context.Context) ([]api.DiskCandidate, error) {
	return p.backend.Disks.DiskCandidates(ctx)
}

func (p pageSource) Packaging(ctx context.Context, volume string) (api.Packaging, error) {
	return p.backend.Packaging.Packaging(ctx, volume)
}

func (p pageSource) Decisions(ctx context.Context, volume string, off, n int64, limit int) ([]api.Decision, error) {
	return p.backend.Explainer.Decisions(ctx, volume, off, n, limit)
}

func (p pageSource) TopFiles(ctx context.Context, volume string, limit int) (api.TopFiles, error) {
	return p.backend.TopFiler.TopFiles(ctx, volume, limit)
}

func (p pageSource) ExplainLag(ctx context.Context, group string) (api.Lag, error) {
	return p.backend.LagExplainer.ExplainLag(ctx, group)
}

func (p pageSource) Snapshots(ctx context.Context, group string) ([]api.Snapshot, error) {
	return p.backend.Snapshots.Snapshots(ctx, group)
}

func (p pageSource) SnapshotsBefore(ctx context.Context, group string, before uint64, limit int) (list []api.Snapshot, more bool, err error) {
	return p.backend.Snapshots.SnapshotsBefore(ctx, group, before, limit)
}

func (p pageSource) PointOutline(ctx context.Context, group string) (api.PointOutline, error) {
	return p.backend.Snapshots.PointOutline(ctx, group)
}

func (p pageSource) Snapshot(ctx context.Context, group, point string) (api.Snapshot, error) {
	return p.backend.Snapshots.Snapshot(ctx, group, point)
}

func (p pageSource) SnapshotAt(ctx context.Context, group string, t time.Time) (api.Snapshot, error) {
	return p.backend.Snapshots.SnapshotAt(ctx, group, t, true)
}

func (p pageSource) AssembleSnapshot(ctx context.Context, group string, t time.Time, report func(api.Progress)) (api.Snapshot, error) {
	return p.backend.Snapshots.AssembleSnapshot(ctx, group, t, report)
}

func (p pageSource) JournalActivity(ctx context.Context, group string, from time.Time, step time.Duration, steps int) ([]api.JournalStep, error) {
	return p.backend.Snapshots.JournalActivity(ctx, group, from, step, steps)
}

func (p pageSource) Moment(ctx context.Context, group, point string) (api.Moment, error) {
	return p.backend.Moments.Moment(ctx, group, point)
}

func (p pageSource) Clones(ctx context.Context) ([]api.Clone, error) {
	return p.backend.Clones.Clones(ctx)
}

func (p pageSource) Schedules(group string) ([]api.Schedule, error) {
	return p.backend.Schedules.Schedules(group)
}

func (p pageSource) Retention(ctx context.Context, group string) (api.RetentionPlan, error) {
	return p.backend.Retention.Retention(ctx, group)
}

func (p pageSource) Defaults(ctx context.Context) (api.Defaults, error) {
	return p.backend.Retention.Defaults(ctx)
}

func (p pageSource) PreviewDefaults(ctx context.Context, in api.DefaultsSet) (api.Defaults, error) {
	in.DryRun = true
	return p.backend.Retention.SetDefaults(ctx, in)
}

func (p pageSource) PreviewRetirement(ctx context.Context, machine string, in api.MachineRetire) (api.Retirement, error) {
	in.DryRun = true
	return p.backend.Retirements.RetireMachine(ctx, machine, in)
}

func (p pageSource) Diff(ctx context.Context, volume, from, to string, limit int, report func(api.Progress)) (api.SnapshotDiff, error) {
	return p.backend.Differ.Diff(ctx, volume, from, to, limit, report)
}

func (p pageSource) Placement(ctx context.Context) (api.Placement, error) {
	return p.backend.Membership.Placement(ctx)
}

func (p pageSource) Sites(ctx context.Context) (api.SiteList, error) {
	return p.backend.Rights.Sites(ctx)
}

func (p pageSource) Certificates(ctx context.Context) (api.CertificateList, error) {
	return p.backend.Rights.Certificates(ctx)
}

func (p pageSource) Migration(ctx context.Context, group string) (api.Migration, error) {
	return p.backend.Migrations.Migration(ctx, group)
}

func (p pageSource) Failovers(ctx context.Context) ([]api.Failover, error) {
	return p.backend.Failovers.Failovers(ctx)
}

func (p pageSource) PointFiles(ctx context.Context, group, point, volume, path string, limit int) (api.PointFiles, error) {
	return p.backend.PointFiles.PointFiles(ctx, group, point, volume, path, limit)
}

func (p pageSource) FindFile(ctx context.Context, group, volume, path string, before time.Time,
	report func(api.Progress)) (api.FileSearch, error) {
	return p.backend.PointFiles.FindFile(ctx, calls.FindFileIn{Group: group, Volume: volume, Path: path, Before: before}, report)
}

func (p pageSource) MachineStatus(name string) (api.MachineStatus, error) {
	return p.backend.Machines.MachineStatus(name)
}

func (p pageSource) MachineList() (api.MachineList, error) {
	return p.backend.Machines.MachineList()
}

func (p pageSource) DraftPlan(ctx context.Context, name string) (api.PlanSet, error) {
	return p.backend.Plans.DraftPlan(ctx, name, "")
}

func (p pageSource) FailbackRuns(ctx context.Context) ([]api.FailbackRun, error) {
	return p.backend.FailbackRuns.FailbackRuns(ctx)
}

func (p pageSource) PreviewRestore(ctx context.Context, machine string, in api.MachineRestore) (api.MachineRestored, error) {
	in.DryRun = true
	return p.backend.Restorer.RestoreVM(ctx, machine, in, func(api.Progress) {})
}

func (p pageSource) PreviewFailback(ctx context.Context, scope api.FailbackScope, dir string) (api.FailbackRun, error) {
	if p.Status().Role != api.RoleGateway { // at a node, the same request would start the failback
		return api.FailbackRun{}, fmt.Errorf("%w: only a gateway authorizes a failback", api.ErrUnsupported)
	}
	return p.backend.FailbackRuns.RequestFailback(ctx, api.FailbackRequest{FailbackScope: scope, Dir: dir})
}

func (p pageSource) PreviewLostFailback(ctx context.Context, scope api.FailbackScope) (api.FailbackRun, error) {
	return p.backend.FailbackRuns.RequestFailback(ctx, api.FailbackRequest{FailbackScope: scope, Lost: true})
}

// pageRoles maps the roles of package auth to those of package web.
var pageRoles = map[auth.Role]web.Role{
	auth.Viewer:   web.RoleViewer,
	auth.Operator: web.RoleOperator,
	auth.Admin:    web.RoleAdmin,
}

// viewerOf returns the user who requests a page.
func viewerOf(r *http.Request) web.Viewer {
	c := auth.From(r.Context())
	v := web.Viewer{Role: pageRoles[c.Role], CSRF: c.CSRF}
	if c.Via == auth.ViaSession {
		v.Name = c.Name
	}
	return v
}
