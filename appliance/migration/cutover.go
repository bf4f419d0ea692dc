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
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/migration/migrate"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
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
