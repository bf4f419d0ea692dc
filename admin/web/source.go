package web

import (
	"context"
	"net/http"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// Source provides the data for the pages. Its methods must be safe for concurrent use. Errors wrap
// the sentinels of admin/api, and a method that the daemon's role does not offer returns
// api.ErrUnsupported.
type Source interface {
	// Status may be some hundred milliseconds old; the caller must not change it.
	Status() api.Status
	// Counters returns only the fields of the status that the history samples. It is cheap even
	// with many groups and volumes.
	Counters() api.Status
	// Events returns the kept events with a number above seq, oldest first.
	Events(seq uint64) []api.Event
	Sessions() []api.Session
	Access(ctx context.Context, volume string) (api.Access, error)
	// AttachSteps takes the name or address at which the browser reaches the daemon, or "".
	AttachSteps(ctx context.Context, in api.AttachRequest, reachedAt string) (api.AttachSteps, error)
	VolumeTraffic(ctx context.Context, volume string) (api.VolumeTraffic, error)
	GatewayTraffic(ctx context.Context) (api.GatewayTraffic, error)
	SourceDisks(ctx context.Context) ([]api.GatewayDisk, error)
	DiskCandidates(ctx context.Context) ([]api.DiskCandidate, error)
	Packaging(ctx context.Context, volume string) (api.Packaging, error)
	// Decisions lists the latest encoding decisions for [off, off+n) of a volume, at most limit. n
	// = 0 means to the end.
	Decisions(ctx context.Context, volume string, off, n int64, limit int) ([]api.Decision, error)
	TopFiles(ctx context.Context, volume string, limit int) (api.TopFiles, error)
	ExplainLag(ctx context.Context, group string) (api.Lag, error)

	// Snapshots lists the kept points of a group, newest first.
	Snapshots(ctx context.Context, group string) ([]api.Snapshot, error)
	// SnapshotsBefore lists at most limit points, numbered below before unless before is 0. more
	// reports that there are older ones.
	SnapshotsBefore(ctx context.Context, group string, before uint64, limit int) (list []api.Snapshot, more bool, err error)
	PointOutline(ctx context.Context, group string) (api.PointOutline, error)
	Snapshot(ctx context.Context, group, point string) (api.Snapshot, error)
	// SnapshotAt previews the point that a time selects. With a usable Journal, the result is only
	// the nearest stored point.
	SnapshotAt(ctx context.Context, group string, t time.Time) (api.Snapshot, error)
	// AssembleSnapshot returns the point that a time selects, and has it assembled if necessary.
	AssembleSnapshot(ctx context.Context, group string, t time.Time, report func(api.Progress)) (api.Snapshot, error)
	JournalActivity(ctx context.Context, group string, from time.Time, step time.Duration, steps int) ([]api.JournalStep, error)
	// Moment returns a point and those that were made together with it.
	Moment(ctx context.Context, group, point string) (api.Moment, error)
	Clones(ctx context.Context) ([]api.Clone, error)
	Schedules(group string) ([]api.Schedule, error)
	Retention(ctx context.Context, group string) (api.RetentionPlan, error)
	Defaults(ctx context.Context) (api.Defaults, error)
	// PreviewDefaults and PreviewRetirement describe what a request would delete. They change
	// nothing.
	PreviewDefaults(ctx context.Context, in api.DefaultsSet) (api.Defaults, error)
	PreviewRetirement(ctx context.Context, machine string, in api.MachineRetire) (api.Retirement, error)
	Diff(ctx context.Context, volume, from, to string, limit int, report func(api.Progress)) (api.SnapshotDiff, error)
	Jobs() []api.Job
	Alerts() api.Alerts
	SiteReport() (api.SiteReport, error)
	Users() []api.User
	Tokens() []api.Token
	// Audit lists at most limit entries before a number, 0 for the newest.
	Audit(before uint64, limit int) (api.AuditList, error)
	Placement(ctx context.Context) (api.Placement, error)
	Sites(ctx context.Context) (api.SiteList, error)
	Certificates(ctx context.Context) (api.CertificateList, error)
	Migration(ctx context.Context, group string) (api.Migration, error)
	Failovers(ctx context.Context) ([]api.Failover, error)
	Plans(ctx context.Context) (api.PlanList, error)
	// Runs lists the runs of a recovery plan, the newest first.
	Runs(ctx context.Context, plan string) ([]api.Run, error)
	PointFiles(ctx context.Context, group, point, volume, path string, limit int) (api.PointFiles, error)
	FindFile(ctx context.Context, group, volume, path string, before time.Time, report func(api.Progress)) (api.FileSearch, error)

	// MachineList answers at once, even during an outage.
	MachineList() (api.MachineList, error)
	// MachineStatus finds a machine by its name, the ID of its group or the name of its VM.
	MachineStatus(name string) (api.MachineStatus, error)
	// DraftPlan returns a plan file for the groups that are in no other plan.
	DraftPlan(ctx context.Context, name string) (api.PlanSet, error)
	ReviewFailover(ctx context.Context, in api.PlanFailoverRequest) (api.PlanReview, error)
	// HostVMs lists the VMs of a libvirt daemon on a gateway's host. The URI may be empty.
	HostVMs(ctx context.Context, uri string) (api.HostVMs, error)
	// FailbackRuns lists the latest failbacks, the newest first.
	FailbackRuns(ctx context.Context) ([]api.FailbackRun, error)
	// PreviewRestore and PreviewFailback describe what a request would do to a gateway's host. They
	// change nothing.
	PreviewRestore(ctx context.Context, machine string, in api.MachineRestore) (api.MachineRestored, error)
	PreviewFailback(ctx context.Context, scope api.FailbackScope, dir string) (api.FailbackRun, error)
	// PreviewLostFailback does the same for a failback without the gateway that serves the volumes.
	PreviewLostFailback(ctx context.Context, scope api.FailbackScope) (api.FailbackRun, error)
}

// Viewer is the user who requests a page.
type Viewer struct {
	Name string // empty when nobody has logged in
	Role Role
	CSRF string // the token that changing calls must send
}

// Role is a level of permission. Each includes those before it.
type Role int

// The roles.
const (
	RoleNone Role = iota
	RoleViewer
	RoleOperator
	RoleAdmin
)

var roleNames = [...]string{"none", "viewer", "operator", "admin"}

func (r Role) String() string { return roleNames[r] }

// MayOperate reports whether the user may create, change and delete resources, and read their
// content.
func (v Viewer) MayOperate() bool { return v.Role >= RoleOperator }

// MayAdminister reports whether the person may change users and settings.
func (v Viewer) MayAdminister() bool { return v.Role >= RoleAdmin }

// Options of a Site.
type Options struct {
	Source Source                       // required
	Viewer func(r *http.Request) Viewer // required
	Fail   func(*http.Request, error)   // called when a page cannot be rendered; required

	HomeNames func() api.HomeNames // for the texts of errors; required
}
