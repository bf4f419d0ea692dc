package regroup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/noreturn"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
)

// regrouping is the move of one volume between two groups.
type regrouping struct {
	groups   *group.Set
	id       ident.VolumeID
	name     string
	from, to *group.Group
	report   func(api.Progress)
}

// run calls work as an operation of the given kind in both groups. Closing either group cancels it.
func (m *regrouping) run(ctx context.Context, kind gate.Kind, work func(context.Context) error) error {
	ctx, end, err := m.begin(ctx, gate.Op{Kind: kind, Subject: m.name, Target: m.to.Name})
	if err != nil {
		return err
	}
	defer end()
	return work(ctx)
}

func (m *regrouping) begin(ctx context.Context, op gate.Op) (_ context.Context, end func(), err error) {
	defer m.groups.BeginChange()()
	if serving := m.groups.Serving(); !slices.Contains(serving, m.from) || !slices.Contains(serving, m.to) {
		return nil, nil, fmt.Errorf("%w: group %s or %s has just been closed", api.ErrConflict, m.from.Name, m.to.Name)
	}

	ctx, endFrom, err := m.from.Gate.Begin(ctx, op)
	if err != nil {
		return nil, nil, err
	}

	ctx, endTo, err := m.to.Gate.Begin(ctx, op)
	if err != nil {
		endFrom()
		return nil, nil, err
	}

	return ctx, func() {
		endFrom()
		endTo()
	}, nil
}

// move performs all steps of a move.
func (m *regrouping) regroup(ctx context.Context, v *intercept.Volume, copyImage bool, out *api.VolumeMoved) error {
	err := m.check(ctx, v, copyImage)
	if err == nil { // the copy skips what the leaf table calls a hole
		err = m.from.CheckReplicated(ctx, v)
	}

	var moved intercept.RegroupStats
	if err == nil {
		moved, err = m.copy(ctx, v)
	}
	if err != nil {
		return fmt.Errorf("moving volume %s: %w", m.name, err)
	}

	_ = noreturn.Pass(ctx) // if the caller has just gone, FinishAll does the rest
	out.From, out.Copied, out.Held, out.Warnings = m.from.Name, moved.Copied, moved.Held.Seconds(), m.warnings(v)
	m.from.Event("info", "volume.left", fmt.Sprintf("volume %s has moved to group %s; its points stay", m.name, m.to.Name))
	m.to.Event("info", "volume.moved", fmt.Sprintf("volume %s was moved here from group %s; its writes were held for %d ms", m.name, m.from.Name, moved.Held.Milliseconds()))

	// The volume has moved, so the move must finish even if its settings cannot be applied.
	settingsErr := m.arrived()
	finishErr := m.finish(ctx)
	if err := cmp.Or(settingsErr, finishErr); err != nil {
		return fmt.Errorf("volume %s is in group %s, and the rest of its move finishes in the background: %w", m.name, m.to.Name, err)
	}
	return nil
}

func (m *regrouping) check(ctx context.Context, v *intercept.Volume, copyImage bool) error {
	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()

	for _, g := range []*group.Group{m.from, m.to} {
		if err := g.CheckReplicating(); err != nil {
			return fmt.Errorf("group %s: %w", g.Name, err)
		}
	}

	if err := cmp.Or(m.to.CheckAccepted(ctx), m.from.CheckFirstSync(v)); err != nil {
		return err
	}

	if v.Image() != "" && !copyImage {
		return api.Advise(fmt.Errorf("%w: it is the adopted image %s; a move copies it into the data directory, and the image gets no later writes",
			api.ErrConflict, v.Image()), "accept that with --copy-image")
	}

	if m.from.Purged() { // the cluster has no disks of the group, and can add none
		return m.reassignDisks(ctx, true)
	}

	if m.from.ConfiguredDisks.Pending(m.name) {
		return api.WithAdvice(fmt.Errorf("%w: a configured standby disk is not added yet", api.ErrConflict),
			api.Step("to see why, run", "weir wait "+shell.Word(m.name)))
	}

	if err := m.reassignDisks(ctx, true); err != nil {
		return err
	}

	disks, err := m.from.DisksOf(ctx, m.id)
	for _, d := range disks {
		if d.State == api.DiskConflict || d.State == "failed" || d.Point.Timeline != m.from.Path.Timeline().String() {
			return api.WithAdvice(fmt.Errorf("%w: standby disk %s of group %s is not being updated", api.ErrConflict, d.Place, m.from.Name),
				api.Step("to wait for it, or to see why, run", "weir wait "+shell.Word(m.name)))
		}
	}

	if err == nil {
		_, err = m.from.Cluster.Refresh(ctx) // fetch the current quotas and locks
	}
	return err
}

// copyProgress reports the progress of a copy, and why it waits. It is safe for concurrent use.
type copyProgress struct {
	report func(api.Progress)

	mu           sync.Mutex
	copied, left int64 // bytes
	advanced     time.Time
}

func (p *copyProgress) advance(copied, left int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if copied != p.copied {
		p.advanced = time.Now()
	}
	p.copied, p.left = copied, left
	p.reportLocked("")
}

// reportWait names the obstacle if the copy has stopped, because it waits for the commits of the
// destination.
func (p *copyProgress) reportWait(to *group.Group) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if waiting := to.WaitingFor(p.advanced); waiting != "" {
		p.reportLocked(waiting)
	}
}

func (p *copyProgress) reportLocked(waiting string) {
	p.report(api.Progress{What: "copying", Done: p.copied, Total: p.copied + p.left, Unit: "bytes", Waiting: waiting})
}

// copy has the write path copy the volume and switch it to the new group.
func (m *regrouping) copy(ctx context.Context, v *intercept.Volume) (intercept.RegroupStats, error) {
	for _, h := range m.to.Path.HiddenVolumes() {
		if h.ID == m.id && !h.Left { // left by an attempt that had no space to delete it
			if err := h.Drop(); err != nil {
				return intercept.RegroupStats{}, err
			}
		}
	}

	progress := &copyProgress{report: m.report, advanced: time.Now()}
	var watching sync.WaitGroup
	defer watching.Wait()

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	watching.Go(func() {
		for backoff.Sleep(ctx, daemon.ProgressInterval) == nil {
			if err := cmp.Or(m.from.CheckCommitting(), m.to.CheckCommitting(), m.checkQuota(0), m.to.CheckAccepted(ctx)); err != nil {
				cancel(err)
			}
			progress.reportWait(m.to)
		}
	})

	var told time.Time
	moved, err := m.groups.RegroupVolume(ctx, v, m.to, func(copied, left int64) {
		if err := m.checkQuota(left); err != nil && told.IsZero() {
			cancel(err)
		}
		if time.Since(told) >= daemon.ProgressInterval {
			told = time.Now()
			progress.advance(copied, left)
		}
	})
	switch {
	case err == nil:
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	case errors.Is(err, target.ErrNoSpace):
		err = api.Advise(fmt.Errorf("%w: %w", api.ErrConflict, err), "the data directory holds two copies of the volume during the move: free some space there")
	default:
		err = apierr.FromVolume(err)
	}

	return moved, err
}

// checkQuota refuses n more bytes if they could exhaust the new group's quota, which would also
// block the points of its other volumes.
func (m *regrouping) checkQuota(n int64) error {
	if q := m.to.Quota(); q.Bytes > 0 && (q.Full || q.Held+n > q.Bytes) {
		return api.WithAdvice(fmt.Errorf("%w: the quota of group %s, %s, may have no space for it", api.ErrConflict, m.to.Name, config.Size(q.Bytes)),
			api.Step(fmt.Sprintf("raise it above %d MiB with", (q.Held+n)>>20+1), "weir group quota "+shell.Word(m.to.Name)+" SIZE"))
	}
	return nil
}

// arrived updates both groups' records, and applies the volume's own settings in the new group.
func (m *regrouping) arrived() error {
	defer m.groups.BeginChange()()
	m.to.RecordVolumes()
	m.from.RecordVolumes()
	chosen := m.to.Shared.File.Get()
	m.to.Shipper.SetSensitivity(chosen.Sensitivities())
	return m.to.ApplyWrites()
}

// warnings lists the protections that the volume has lost by moving.
func (m *regrouping) warnings(v *intercept.Volume) (list []string) {
	lockDays := func(g *group.Group) uint32 {
		seen, _, _ := g.Cluster.LatestOf(g.Path.ID())
		return seen.GetKept().GetLockDays()
	}

	if was, now := lockDays(m.from), lockDays(m.to); now < was {
		list = append(list, fmt.Sprintf("its new points are locked for %d days, not %d", now, was))
	}
	if m.from.Path.SyncStatus().On && !m.to.Path.SyncStatus().On {
		list = append(list, "its flushes no longer wait for a commit: group "+m.to.Name+" is in mode async")
	}
	if v.Image() != "" {
		list = append(list, v.Image()+" stays as it was at the move")
	}
	return list
}

// finish drops the volume from its old group, after the new group has committed a point that
// contains it. Every step can be repeated.
func (m *regrouping) finish(ctx context.Context) error {
	left := m.from.LeftCopies()
	i := slices.IndexFunc(left, func(c group.LeftCopy) bool { return c.ID == m.id })
	if i < 0 || group.VolumeIn(m.to.Path, m.id.String()) == nil {
		return m.from.Path.Err()
	}

	m.report(api.Progress{What: "committing"})

	// A purged group has no standby disks and never commits again. The move must end without it, or
	// it would block the other group.
	if _, err := m.commit(ctx, m.to); err != nil && !m.to.Purged() {
		return err
	}

	m.report(api.Progress{What: "handing over standby disks"})
	if err := m.reassignDisks(ctx, false); err != nil && !m.from.Purged() && !m.to.Purged() {
		return err
	}
	if err := left[i].Drop(); err != nil {
		return apierr.FromVolume(err)
	}
	if _, err := m.commit(ctx, m.from); !errors.Is(err, group.ErrRefused) { // the volume no longer depends on its old group
		return err
	}
	return nil
}

// commit returns a committed point of g that contains everything written before the call, or
// group.ErrRefused.
func (m *regrouping) commit(ctx context.Context, g *group.Group) (point ident.Point, err error) {
	err = g.UnlessRefused(ctx, func(ctx context.Context) error {
		end, err := g.Path.Seal(ctx, "")
		if err != nil {
			return fmt.Errorf("sealing: %w", err)
		}
		point, err = g.AwaitCommit(ctx, end, m.report)
		return err
	})
	return point, err
}

// reassignDisks assigns the volume's standby disks to the new group. If check is set, it only tests
// whether the cluster supports moves.
func (m *regrouping) reassignDisks(ctx context.Context, check bool) error {
	from, to := m.from.Path.ID(), m.to.Path.ID()
	_, err := rpc.NewPointsClient(m.to.Cluster.Conn).MoveDisks(ctx,
		&rpc.MoveDisksRequest{Volume: m.id.UUID[:], From: from.UUID[:], Group: to.UUID[:], Check: check})
	if errors.Is(err, rpc.ErrTooOld) {
		return api.Advise(fmt.Errorf("%w: a provider node is too old to support moving volumes", api.ErrConflict), "upgrade all nodes first")
	}
	return apierr.FromCluster(err)
}

// followed waits until the volume's standby disks have reached a point of the new group, and
// returns them.
func (m *regrouping) followed(ctx context.Context) ([]api.Disk, error) {
	point, err := m.commit(ctx, m.to)
	if err != nil {
		return nil, err
	}
	return m.to.AwaitDisks(ctx, point, m.report, m.id)
}
