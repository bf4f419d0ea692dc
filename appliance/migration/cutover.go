package migration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/internal/group"
	"github.com/weirstor/weir/appliance/migration/migrate"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
	"github.com/weirstor/weir/target/stall"
)

// cutover performs the steps of a cutover on a gateway. From Hold on, hosts wait for every round trip
// to the cluster. Those steps therefore make no call for each volume or disk in sequence, and make
// independent calls together.
type cutover struct {
	g        *group.Group
	to       *migrate.Clone // destination of an instant cutover; otherwise nil
	handover bool           // the destination is another gateway
	served   bool           // another gateway serves the destination's disks after the cutover
	snapshot string         // name of the last point; if empty, the name has the current time
	report   func(api.Progress)
	sealed   bool           // Commit has sealed the group's last point
	verified *rpc.PointInfo // that point, once Verify has checked it

	resumeSource func() // undoes the stop of a protected machine; nil if there was none
}

// NewCutover returns the steps of the cutover of migration m, which run on g and send their
// progress to report.
func NewCutover(g *group.Group, m *migrate.Migration, report func(api.Progress)) *cutover {
	return &cutover{g: g, to: m.Clone, handover: m.Handover, report: report}
}

// SnapshotPrefix starts the name of a cutover's last point.
const SnapshotPrefix = "cutover-"

const (
	drainMax    = 30 * time.Minute // without progress
	drainPoints = 64               // number of recent points that are searched for an ingested one
)

// Drain replicates the backlog in rounds while hosts keep writing. Each round sends what was
// written during the previous one, like the pre-copy phase of a VM migration. Hosts that write
// faster than the link are throttled, until the cutover ends or the quiesce hook runs.
//
// First, each disk is verified in full, unless its node knows that no other program can have
// written to it. Writes do not wait for that. The copy of a protected machine is also compared with
// the machine.
func (c *cutover) Drain(ctx context.Context, disks []migrate.Disk) error {
	if err := cmp.Or(c.checkOneCopy(), c.g.CheckAccepted(ctx), c.checkDestinations(ctx, disks)); err != nil {
		return err
	}

	c.g.AccessSender.Sync(ctx)
	if err := c.compare(ctx, disks); err != nil {
		return err
	}

	if p := c.g.Protector(); p != nil {
		if err := p.PrepareCutover(ctx, c.report); err != nil {
			return err
		}
	}

	whole := ctx
	ctx, timer := stall.WithLimit(whole, drainMax)
	defer timer.Stop()

	c.throttle(c.g.Path.Pending().Epochs > 1) // one epoch is always in flight

	var rounds convergence
	for {
		began, before := time.Now(), c.written()
		if err := c.g.UnlessRefused(ctx, func(ctx context.Context) error { return c.drainRound(ctx, disks) }); err != nil {
			return explainTimeout(ctx, c.g.Name, err)
		}
		took, written := time.Since(began), max(c.written(), before)-before // the sum falls if a volume is deleted
		c.g.Proc.Log.Info("the backlog was sent", "took", took, "written", written)
		if rounds.done(took, written) {
			return cmp.Or(c.covers(ctx, disks), c.checkWhole(ctx), c.g.CheckHandover(whole)) // before the applications are stopped
		}
		c.throttle(true)
	}
}

// checkOneCopy refuses to move a machine of which another copy is running, because the cutover
// would stop only this one.
func (c *cutover) checkOneCopy() error {
	seen, _, _ := c.g.Cluster.LatestOf(c.g.Path.ID())
	if text := describe.TwoCopies(seen.GetMachine()); text != "" {
		return api.Advise(fmt.Errorf("%w: %s", api.ErrConflict, text), "%s", describe.TwoCopiesAction(seen.GetMachine()))
	}
	return nil
}

// written returns the number of bytes that hosts have written to the group's volumes since it was
// opened.
func (c *cutover) written() (bytes uint64) {
	for _, v := range c.g.Path.Volumes() {
		bytes += v.Stats().Writes.Bytes
	}
	return bytes
}

// throttle slows the hosts down. It never slows the protector of a machine: the machine would write
// as fast as before, and its last round would take longer.
func (c *cutover) throttle(on bool) { c.g.Path.SetHardThrottle(on && c.g.Protector() == nil) }

var errUncovered = errors.New("has no destination in this migration: the volume was created, or its standby disk was detached, after the migration started")

// covers returns an error unless the destination will have every volume of the group in full.
func (c *cutover) covers(ctx context.Context, disks []migrate.Disk) error {
	return cmp.Or(c.checkDestinations(ctx, disks), c.g.CheckFirstSync(c.g.Path.Volumes()...))
}

// checkDestinations returns an error unless every volume has a destination.
func (c *cutover) checkDestinations(ctx context.Context, disks []migrate.Disk) error {
	if len(disks) == 0 {
		return c.matchDestinations(nil, nil)
	}

	have, err := c.g.Disks.List(ctx)
	if err != nil {
		return err
	}
	return c.matchDestinations(disks, have)
}

// matchDestinations is checkDestinations for the disks that the cluster has. Disks are matched by the
// IDs that the cluster records, because a volume may have been replaced by another one of the same
// name.
func (c *cutover) matchDestinations(disks []migrate.Disk, have []api.Disk) error {
	volumes := c.g.Path.Volumes()
	if len(volumes) == 0 && !c.handover { // a handover needs no destination
		return api.WithAdvice(fmt.Errorf("%w: the group has no volume", api.ErrConflict),
			api.Step("end the migration with", "weir migrate abort "+shell.Word(c.g.Name)))
	}

	for _, v := range volumes {
		covered := c.handover || c.to != nil && c.to.Places[v.Name()] != ""
		for _, d := range disks {
			if d.Volume != v.Name() {
				continue
			}
			if covered = slices.ContainsFunc(have, func(h api.Disk) bool { return h.ID == d.ID && h.VolumeID == v.ID().String() }); !covered {
				break
			}
		}

		if !covered {
			return api.WithAdvice(fmt.Errorf("%w: volume %s %w", api.ErrConflict, v.Name(), errUncovered),
				api.Step("cancel the migration with", "weir migrate abort "+shell.Word(c.g.Name)),
				"then give the volume a standby disk or a path, and start it again")
		}
	}

	return nil
}

// drainRound waits until everything written so far is on the disks or, if there are none, has been
// ingested by the provider.
func (c *cutover) drainRound(ctx context.Context, disks []migrate.Disk) error {
	if p := c.g.Protector(); p != nil {
		c.report(api.Progress{What: "copying the machine's changes while it still runs"})
		waiting, stop := c.g.WithRoundLimit(ctx)
		err := p.CatchUp(waiting)
		if stop(); err != nil {
			return err
		}
	}

	end, err := c.g.Path.Seal(ctx, "")
	if err != nil {
		return fmt.Errorf("sealing: %w", err)
	}

	point, err := c.g.AwaitCommit(ctx, end, c.report)
	if err != nil {
		return err
	}
	if len(disks) == 0 {
		return c.awaitIngest(ctx, point)
	}

	return c.g.AwaitAllDisks(ctx, point, c.report)
}

// awaitIngest waits until the provider has verified point or a later one.
func (c *cutover) awaitIngest(ctx context.Context, point ident.Point) error {
	var verified stall.Position
	for {
		r, err := c.g.Cluster.Calls.Points(ctx, &rpc.PointsRequest{Group: point.Group.UUID[:], Limit: drainPoints})
		if err != nil {
			return apierr.FromCluster(err)
		}

		var newest uint64
		for _, p := range r.GetPoints() {
			if end := p.GetPoint().GetEnd(); p.GetVerified() && end >= uint64(point.End) {
				return nil
			} else if p.GetVerified() {
				newest = max(newest, end)
			}
		}

		verified.Update(ctx, newest)
		if stalled := c.g.StallText(); stalled != "" {
			c.report(api.Progress{What: "storing the point", Waiting: stalled})
		}
		if backoff.Sleep(ctx, cluster.IngestPoll) != nil {
			return apierr.Timeout(ctx, "the provider has not ingested the committed points")
		}
	}
}

func (c *cutover) Quiesce(ctx context.Context) error {
	if there, err := daemon.Exists(c.g.Hooks.Path(group.HookQuiesce)); err != nil || there {
		c.g.Path.SetHardThrottle(false) // the hook triggers the applications' last writes, which should not be throttled
	}
	err := c.g.Hooks.Quiesce(ctx)
	if p := c.g.Protector(); p != nil && err == nil {
		c.report(api.Progress{What: "waiting for the machine's last round"})
		c.resumeSource, err = p.Quiesce(ctx)
	}
	return err
}

func (c *cutover) Resume() error {
	if c.sealed {
		c.g.Path.SetSpan(intercept.Span{})
	}
	c.g.RetractLastWrite()
	c.g.Path.Release()

	var stopped error
	if c.resumeSource != nil {
		c.resumeSource()
		if m := c.g.Summary().Protection; m != nil && m.State == api.ProtectionOffline {
			stopped = fmt.Errorf("machine %s stays stopped until its protector reaches the gateway", c.g.Name)
		}
	}

	hookErr := c.g.Hooks.Run(context.Background(), group.HookResume)
	return errors.Join(stopped, hookErr)
}

func (c *cutover) Hold(context.Context) error {
	c.g.Path.Hold()
	return c.g.Path.Err()
}

// Commit seals the writes before the hold as a named point, and waits until that point is committed
// and on every disk.
func (c *cutover) Commit(ctx context.Context, disks []migrate.Disk) (string, error) {
	ctx, cancel := c.withHoldLimit(ctx)
	defer cancel()
	var point string
	err := c.g.UnlessRefused(ctx, func(ctx context.Context) (err error) {
		point, err = c.commit(ctx, disks)
		return err
	})
	return point, explainTimeout(ctx, c.g.Name, err)
}

// explainTimeout adds the cause and advice to err if ctx ended because of drainMax or holdMax.
func explainTimeout(ctx context.Context, group string, err error) error {
	cause := context.Cause(ctx)
	if err == nil || !errors.Is(cause, errHeld) && !errors.Is(cause, stall.ErrStalled) {
		return err
	}
	if !errors.Is(err, cause) {
		err = fmt.Errorf("%w: %w", cause, err)
	}
	return api.WithAdvice(err,
		api.Step("to see what slows it down, run", "weir group lag "+shell.Word(group)),
		api.Step("cut over when the estimated pause is shorter; to see the estimate, run", "weir migrate status "+shell.Word(group)))
}

// holdMax is how long writes are held for the last point. Hosts give up on disks that do not
// answer.
const holdMax = 5 * time.Minute

var errHeld = fmt.Errorf("writes have waited for %s", holdMax)

// withHoldLimit applies holdMax. A protected machine has no host that waits, so only the time
// without progress counts.
func (c *cutover) withHoldLimit(ctx context.Context) (context.Context, context.CancelFunc) {
	if c.g.Protector() == nil {
		return context.WithTimeoutCause(ctx, holdMax, errHeld)
	}
	ctx, timer := stall.WithLimit(ctx, holdMax)
	return ctx, timer.Stop
}

func (c *cutover) commit(ctx context.Context, disks []migrate.Disk) (string, error) {
	// The gate keeps volumes from being added. Verify checks the standby disks.
	if len(disks) == 0 {
		if err := c.matchDestinations(nil, nil); err != nil {
			return "", err
		}
	}
	if err := c.g.CheckFirstSync(c.g.Path.Volumes()...); err != nil {
		return "", err
	}

	// A snapshot after this point would change the cluster's newest point, against which the group
	// is fenced.
	name := cmp.Or(c.snapshot, SnapshotPrefix+time.Now().UTC().Format("20060102-150405"))
	end, err := c.g.Path.SealLast(ctx, name)
	if err != nil {
		return "", fmt.Errorf("sealing: %w", err)
	}

	c.sealed = true
	point, err := c.g.AwaitCommit(ctx, end, c.report)
	if err != nil {
		return "", err
	}
	if point.End != end {
		return "", fmt.Errorf("%w: the cluster is at %d beyond the point of the cutover, %d", api.ErrConflict, point.End, end)
	}

	// The announcement must have ended before a rollback retracts it.
	var announcing sync.WaitGroup
	defer announcing.Wait()
	announcing.Go(func() { c.g.AnnounceLastWrite(ctx) })

	if len(disks) == 0 { // a full node may commit a point that it cannot read
		return fmt.Sprint(end), c.awaitIngest(ctx, point)
	}

	return fmt.Sprint(end), c.g.AwaitAllDisks(ctx, point, c.report)
}

// verifyDisks returns an error unless every volume has its disks of the migration, and these are
// exactly at the last point.
func (c *cutover) verifyDisks(ctx context.Context, disks []migrate.Disk, point string) error {
	if len(disks) == 0 {
		return nil
	}

	have, err := c.g.Disks.List(ctx)
	if err != nil {
		return err
	}
	if err := c.matchDestinations(disks, have); err != nil {
		return err
	}

	for _, v := range c.g.Path.Volumes() {
		if err := allShow(have, disks, v.Name(), point); err != nil {
			return err
		}
	}
	return nil
}

// allShow returns an error if one of the migration's disks of the volume is not exactly at point.
func allShow(have []api.Disk, disks []migrate.Disk, volume, point string) error {
	for _, d := range disks {
		if d.Volume != volume {
			continue
		}
		i := slices.IndexFunc(have, func(h api.Disk) bool { return h.ID == d.ID })
		if i < 0 {
			return fmt.Errorf("%w: standby disk %s of volume %s is no longer attached", api.ErrConflict, d.Place, volume)
		}
		if h := have[i]; h.State != "clean" || fmt.Sprint(h.Point.End) != point {
			return fmt.Errorf("%w: disk %s of volume %s is %s at %d, not clean at %s", api.ErrConflict, d.Place, volume, h.State, h.Point.End, point)
		}
	}

	return nil
}

// Verify checks the destination, and then, as close to the fence as possible, that a protected
// machine has not written since its last round.
func (c *cutover) Verify(ctx context.Context, disks []migrate.Disk, point string) error {
	checks := []func() error{
		func() error { return c.verifyDisks(ctx, disks, point) },
		func() error { return c.verifyDestination(ctx, point) },
		func() error { return c.checkWhole(ctx) },
	}
	if c.to == nil {
		checks = append(checks, func() error { return c.g.CheckDisksWhole(ctx) })
	}
	if err := daemon.Together(checks...); err != nil || c.g.Protector() == nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()
	return c.g.Protector().CheckStopped(ctx)
}

// verifyDestination compares the state hashes of gateway and provider. For an instant cutover it
// also checks again that the node can serve the clone, because serving begins only after the fence.
func (c *cutover) verifyDestination(ctx context.Context, point string) error {
	id := c.g.Path.ID()
	p, err := c.verifiedPoint(ctx, id, point)
	if err != nil {
		return err
	}

	ledger := c.g.Path.Ledger()
	for _, v := range p.GetVolumes() {
		u, err := rpc.ToUUID(v.GetVolume())
		if err != nil {
			return err
		}
		if v.GetPartial() {
			return fmt.Errorf("%w: point %s has only a part of volume %s", api.ErrConflict, point, v.GetName())
		}
		if want := ledger.States[ident.VolumeID{UUID: u}].Bytes(); string(want[:]) != string(v.GetStateHash()) {
			return fmt.Errorf("%w: volume %s at point %s: the provider has state %x, the gateway %x", api.ErrDiffers, v.GetName(), point, v.GetStateHash(), want)
		}
	}

	c.verified = p
	if c.to == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()

	_, err = Of(c.g).clones().ServeClone(ctx, &rpc.ServeCloneRequest{
		Node:   c.to.Node,
		Point:  p.GetPoint(),
		Name:   c.to.Name,
		Places: c.to.Places,
		Check:  true,
	})
	if err != nil {
		return apierr.FromCluster(err)
	}
	return c.g.AccessSender.Prepare(ctx, c.to.Node)
}

// Fence first stops local writes. It then takes the group in the cluster under the migration's own
// ID, so that no gateway can commit to it without an operator's takeover.
func (c *cutover) Fence(ctx context.Context, id, point string) error {
	why := fmt.Errorf("%w at point %s", group.ErrMoved, point)
	c.g.Diverge(why)
	if err := c.g.RecordReadOnly(why); err != nil {
		return err
	}

	// No host may reach the old content once another gateway can offer the same identities.
	if c.handover || c.served {
		if err := c.g.MarkOutdated(); err != nil {
			return err
		}
	}

	owner, err := ident.ParseUUID(id)
	if err != nil {
		return fmt.Errorf("migration %q: %w", id, err)
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()

	head, err := c.pointOf(ctx, point)
	if err != nil {
		return err
	}

	file := c.g.Record.Get()
	q := replicate.SessionRequest{
		Group:       c.g.Path.ID(),
		GroupName:   c.g.Name,
		Gateway:     owner,
		GatewayName: c.g.Proc.CertName,
		Cluster:     file.Cluster,
		KnownHead:   head,
		Takeover:    true,
		Holder:      c.g.Shared.GatewayID,
	}

	if c.handover {
		q.Gateway = chain.Successor(head)
	}

	_, err = c.g.Remote.OpenSession(ctx, q)
	if c.handover && errors.Is(err, rpc.ErrOwned) { // an earlier attempt released the group, and another gateway has taken it
		return nil
	}
	return err
}

// pointOf returns the cutover's point. If an earlier attempt has verified it, pointOf asks the
// cluster, because the gateway's own ledger may be older after a crash.
func (c *cutover) pointOf(ctx context.Context, point string) (ident.Point, error) {
	if c.verified != nil {
		return rpc.ToPoint(c.verified.GetPoint())
	}

	id := c.g.Path.ID()
	p, err := cluster.FindPoint(ctx, c.g.Cluster.Calls, id.UUID[:], cluster.NewestAt(point))
	if err != nil {
		return ident.Point{}, err
	}
	return rpc.ToPoint(p.GetPoint())
}

// Promote detaches the disks, so that each stays at its current point. If another program has just
// written to one, nothing is detached until an operator resolves the conflict.
func (c *cutover) Promote(ctx context.Context, disks []migrate.Disk) error {
	if len(disks) == 0 {
		return nil
	}

	have, err := c.g.Disks.List(ctx)
	if err != nil {
		return err
	}

	for _, d := range have {
		if d.State == api.DiskConflict && slices.ContainsFunc(disks, func(m migrate.Disk) bool { return m.ID == d.ID }) {
			return api.Advise(fmt.Errorf("%w: disk %s: %s", api.ErrConflict, d.Place, d.Error), "%s", d.WayOut())
		}
	}

	errs := make([]error, len(disks))
	var detaching sync.WaitGroup
	for i, d := range disks {
		detaching.Go(func() {
			if err := cluster.PromoteDisk(ctx, c.g.Cluster, d); err != nil {
				errs[i] = fmt.Errorf("disk %s: %w", d.Place, err)
			}
		})
	}

	detaching.Wait()
	return cmp.Or(errs...)
}

func (c *cutover) Start(ctx context.Context, m *migrate.Migration) error {
	places, nbd, iscsi := []string{}, []string{}, []string{}
	for _, d := range m.Disks {
		places = append(places, group.HookLine(d.Volume, d.Place))
	}

	if to := m.Clone; to != nil {
		for _, v := range slices.Sorted(maps.Keys(to.Places)) {
			places, nbd, iscsi = append(places, group.HookLine(v, to.Places[v])), append(nbd, group.HookLine(v, to.NBD[v])), append(iscsi, group.HookLine(v, to.ISCSI[v]))
		}
	}

	var blockSizes []string
	for _, v := range c.g.Path.Volumes() {
		blockSizes = append(blockSizes, group.HookLine(v.Name(), fmt.Sprint(v.BlockSize())))
	}

	return c.g.Hooks.Run(ctx, group.HookStart, "WEIR_POINT="+m.Point, "WEIR_DISKS="+strings.Join(places, "\n"),
		"WEIR_NBD="+strings.Join(nbd, "\n"), "WEIR_ISCSI="+strings.Join(iscsi, "\n"), "WEIR_BLOCK_SIZES="+strings.Join(blockSizes, "\n"))
}

// compare has the nodes verify the migration's disks against their points. It fails as soon as a
// disk differs or stays unreachable.
func (c *cutover) compare(ctx context.Context, disks []migrate.Disk) error {
	have, err := c.g.Disks.List(ctx)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	var comparing sync.WaitGroup
	for _, d := range disks {
		if slices.ContainsFunc(have, func(h api.Disk) bool { return h.ID == d.ID && h.Point == api.Point{} }) {
			continue // the disk has no point yet; a later step waits for it
		}
		comparing.Go(func() {
			if err := cluster.CompareDisk(ctx, c.g.Cluster.Calls, d, c.report); err != nil {
				cancel(err)
			}
		})
	}

	done := make(chan struct{})
	go func() {
		defer close(done)
		comparing.Wait()
	}()

	tick := time.NewTicker(group.DiskWait)
	defer tick.Stop()

	var failing time.Time
	for {
		select {
		case <-done:
			return context.Cause(ctx)
		case <-tick.C:
		}
		if have, err := c.g.Disks.List(ctx); err == nil { // errors are retried at the next tick
			if err := cluster.StalledDisk(have, &failing, time.Now()); err != nil {
				cancel(err)
			}
		}
	}
}
