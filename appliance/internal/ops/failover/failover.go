package failover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/internal/gate"
	"github.com/weirstor/weir/appliance/migrate"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// The steps of a failover, as progress reports name them.
const (
	stepFence   = "fencing the gateway"
	stepReady   = "bringing the disks to the newest point"
	stepRelease = "releasing a disk"
)

// Coordinator runs failovers at a provider node. It stores its state in DATA/failovers.
type Coordinator struct {
	proc    *daemon.Process
	cluster *cluster.Client
	gate    *gate.Gate // shared by all groups
}

// New returns the failover service of a provider node.
func New(p *daemon.Process, c *cluster.Client) *Coordinator {
	return &Coordinator{proc: p, cluster: c, gate: gate.New("")}
}

// failover is one attempt to fail a group over to its standby disks. Every step can be repeated, so the next attempt finishes an
// interrupted one.
type failover struct {
	proc    *daemon.Process
	cluster *cluster.Client
	in      api.FailoverRequest
	report  func(api.Progress)

	// As of the latest refresh:
	site  standbySite
	group *rpc.GroupStatus
	id    ident.GroupID
	plan  api.Failover
}

// Failover implements admin.Failovers.
func (s *Coordinator) Failover(ctx context.Context, in api.FailoverRequest, report func(api.Progress)) (api.Failover, error) {
	f := &failover{proc: s.proc, cluster: s.cluster, in: in, report: report}
	if err := f.refresh(ctx); err != nil {
		return api.Failover{}, err
	}
	ctx, end, err := s.gate.Begin(ctx, gate.Op{Kind: gate.Failover, Subject: f.plan.ID})
	if err != nil {
		return api.Failover{}, err
	}
	defer end()
	if err := os.MkdirAll(filepath.Dir(f.site.releasedPath(f.group)), 0o700); err != nil {
		return api.Failover{}, fmt.Errorf("data folder: %w", err)
	}
	for _, step := range []func(context.Context) error{f.refresh, f.forgetUndetached, f.allowed, f.addDisks, f.complete, f.fence} {
		if err := step(ctx); err != nil {
			return api.Failover{}, err
		}
	}
	for _, step := range []func(context.Context) error{f.ready, f.compare, f.release, f.refresh} {
		if err := step(ctx); err != nil {
			return api.Failover{}, fmt.Errorf("gateway %s is fenced, and the same command finishes the failover: %w", f.plan.Gateway, err)
		}
	}
	return f.plan, nil
}

func (f *failover) refresh(ctx context.Context) (err error) {
	if f.site, err = readSite(ctx, f.proc, f.cluster); err != nil {
		return err
	}
	if f.group, err = f.site.group(f.in.Group); err != nil {
		return err
	}
	if f.id.UUID, err = rpc.ToUUID(f.group.GetGroup()); err != nil {
		return err
	}
	f.plan, err = f.site.plan(f.group, f.in)
	return err
}

// allowed refuses a request that names unknown volumes, and a group whose servers may still be running.
func (f *failover) allowed(context.Context) error {
	for _, name := range slices.AppendSeq(slices.Clone(f.in.Without), maps.Keys(f.in.Disks)) {
		if !slices.ContainsFunc(f.group.GetVolumes(), func(v *rpc.VolumeState) bool { return v.GetName() == name }) {
			return fmt.Errorf("%w: volume %q in group %s", api.ErrNotFound, name, f.plan.Name)
		}
	}
	if f.in.Force || describe.FailedOver(f.group) {
		return nil
	}
	switch contact.State(f.plan.Contact) {
	case contact.Unreachable, contact.Stopped, contact.Revoked:
		return nil
	case contact.Moved:
		return api.Advise(fmt.Errorf("%w: %s was cut over: its servers have left gateway %s already", api.ErrConflict, f.plan.Name, f.plan.Gateway),
			"if that cutover can not be finished: --force")
	case contact.Online:
		return api.Advise(fmt.Errorf("%w: gateway %s was heard within the last %s, and a failover gives up what it has not sent", api.ErrConflict, f.plan.Gateway, contact.UnreachableAfter),
			"weir migrate at the gateway loses nothing; to fail over all the same: --force")
	}
	return api.Advise(fmt.Errorf("%w: whether gateway %s is gone is not known: nodes have just started, are away, or are of an older version", api.ErrConflict, f.plan.Gateway),
		"see weir cluster status and try again; if you know that it is gone: --force")
}

// addDisks adds the requested paths as standby disks at this node, unless they already are standby disks.
func (f *failover) addDisks(ctx context.Context) error {
	for _, v := range f.group.GetVolumes() {
		d := config.Disk{Kind: "raw", Place: f.in.Disks[v.GetName()]}
		if d.Place == "" || v.GetPartial() || !slices.Contains(f.plan.Lacking, v.GetName()) {
			continue
		}
		if !filepath.IsAbs(d.Place) {
			return fmt.Errorf("%w: place %q is not an absolute path", api.ErrInvalid, d.Place)
		}
		if info, err := os.Stat(d.Place); err == nil && info.Mode()&os.ModeDevice != 0 {
			d.Kind = "block"
		}
		if err := f.addDisk(ctx, v, d); err != nil {
			return err
		}
	}
	return f.refresh(ctx)
}

func (f *failover) addDisk(ctx context.Context, v *rpc.VolumeState, d config.Disk) error {
	ctx, cancel := context.WithTimeout(ctx, cluster.AddDiskTimeout)
	defer cancel()
	r, err := f.cluster.Calls.AddDisk(ctx, &rpc.AddDiskRequest{Disk: &rpc.Disk{Group: f.group.GetGroup(), Volume: v.GetVolume(),
		VolumeName: v.GetName(), Node: f.site.node, Kind: d.Kind, Place: d.Place, Policy: config.DiskPolicies[0]}})
	if err != nil {
		return apierr.FromCluster(err)
	}
	return f.cluster.AwaitDiskOpened(ctx, describe.UUID(r.GetDisk().GetId()), f.id)
}

// complete returns an error if a required volume has no disk.
func (f *failover) complete(context.Context) error {
	for _, v := range f.group.GetVolumes() {
		wanted := !slices.Contains(f.in.Without, v.GetName()) && (f.plan.State != api.FailoverDone || f.in.Disks[v.GetName()] != "")
		if !wanted || !slices.Contains(f.plan.Lacking, v.GetName()) {
			continue
		}
		if f.plan.State == api.FailoverFenced {
			return fmt.Errorf("%w (if %s was failed over at another node, that one names its disks)", f.site.missingDiskError(v), f.plan.Name)
		}
		return f.site.missingDiskError(v)
	}
	return nil
}

// fence takes the group from its gateway. The gateway cannot commit from then on, and refuses writes once it learns of this.
func (f *failover) fence(ctx context.Context) error {
	if describe.FailedOver(f.group) {
		return nil
	}
	f.report(api.Progress{What: stepFence})
	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()
	nobody := chain.FailedOver(f.id)
	r, err := f.cluster.Calls.OpenSession(ctx, &rpc.OpenSessionRequest{Group: f.group.GetGroup(), Gateway: nobody[:],
		GatewayName: f.plan.Gateway, Takeover: true, Replace: true, Holder: f.group.GetGateway()})
	if err != nil {
		return api.Advise(fmt.Errorf("fencing gateway %s: %w", f.plan.Gateway, apierr.FromCluster(err)), "it takes a majority of the nodes: see weir cluster status")
	}
	f.proc.Event("warning", "failover.fenced", fmt.Sprintf("%s is failed over at point %d: gateway %s is fenced", f.plan.Name, r.GetHead().GetEnd(), f.plan.Gateway))
	return f.until(ctx, func() (bool, error) { return f.group.GetTerm() >= r.GetTerm(), nil }) // the node that answers may be behind
}

// until refreshes the state repeatedly until done returns true or an error.
func (f *failover) until(ctx context.Context, done func() (bool, error)) error {
	for {
		if err := f.refresh(ctx); err != nil {
			return err
		}
		if ok, err := done(); ok || err != nil {
			return err
		}
		if backoff.Sleep(ctx, daemon.ProgressInterval) != nil {
			return apierr.Timeout(ctx, "the disks are not ready")
		}
	}
}

// ready waits until every disk has reached the newest point.
func (f *failover) ready(ctx context.Context) error {
	return f.until(ctx, func() (bool, error) {
		if !describe.FailedOver(f.group) {
			return false, fmt.Errorf("%w: gateway %s has taken the group meanwhile", api.ErrConflict, f.plan.Gateway)
		}
		p := api.Progress{What: stepReady, Unit: "bytes"}
		for _, d := range f.plan.Disks {
			p.Done, p.Total = p.Done+int64(d.Changed), p.Total+int64(d.Change)
		}
		f.report(p)
		head, err := rpc.ToPoint(f.group.GetHead())
		if err != nil {
			return false, err
		}
		return cluster.LaggingDisk(f.plan.Disks, head) == "", f.complete(ctx)
	})
}

// compare verifies the disks that another program may have written to.
func (f *failover) compare(ctx context.Context) error {
	for _, d := range f.plan.Disks {
		if f.in.SkipCompare || !f.site.follows(d) {
			continue
		}
		if err := cluster.CompareDisk(ctx, f.cluster.Calls, migrate.Disk{ID: d.ID, Volume: d.Volume, Place: d.Place}, f.report); err != nil {
			return err
		}
	}
	return nil
}

// release detaches the chosen disks. The group's other standby disks stay attached for the gateway that takes the group next.
func (f *failover) release(ctx context.Context) error {
	term, disks := f.group.GetTerm(), f.plan.Disks
	if f.plan.State == api.FailoverDone && !slices.ContainsFunc(disks, f.site.follows) {
		return nil
	}
	rec := released{Term: term, Disks: slices.DeleteFunc(slices.Clone(disks), f.site.follows)}
	for _, d := range disks {
		f.report(api.Progress{What: stepRelease})
		if err := f.releaseDisk(ctx, &rec, d); err != nil {
			return fmt.Errorf("disk %s: %w", d.Place, err)
		}
	}
	rec.Done = true
	f.proc.Event("warning", "failover.done", fmt.Sprintf("the disks of %s are ready to start its servers on; nothing protects them there", f.plan.Name))
	return f.save(rec)
}

// releaseDisk detaches one disk and adds it to rec. A disk that is recorded and detached is trusted by later attempts. It is
// therefore recorded just before it is detached, so that a crash cannot hide it, and the record is reverted if the cluster refuses.
func (f *failover) releaseDisk(ctx context.Context, rec *released, d api.Disk) error {
	if err := f.refresh(ctx); err != nil { // comparing may have taken hours
		return err
	}
	before := *rec
	switch {
	case f.group.GetTerm() != rec.Term:
		return fmt.Errorf("%w: gateway %s has taken the group meanwhile", api.ErrConflict, f.plan.Gateway)
	case slices.ContainsFunc(rec.Disks, func(x api.Disk) bool { return x.ID == d.ID }):
	case !f.site.follows(d):
		return fmt.Errorf("%w: somebody else has detached it meanwhile, so what it holds is not known", api.ErrConflict)
	case slices.ContainsFunc(f.site.disks, func(x api.Disk) bool { return x.ID == d.ID && x.State == api.DiskConflict }):
		return api.Advise(fmt.Errorf("%w: somebody else has written to it meanwhile", api.ErrConflict), "see weir disk list")
	default:
		rec.Disks = append(rec.Disks, d)
		if err := f.save(*rec); err != nil {
			return err
		}
	}
	err := cluster.PromoteDisk(ctx, f.cluster, migrate.Disk{ID: d.ID, Node: d.Node, Place: d.Place})
	if errors.Is(err, rpc.ErrInUse) {
		return errors.Join(err, f.save(before))
	}
	return err
}

// forgetUndetached removes from the record any disk that an earlier attempt recorded but did not detach.
func (f *failover) forgetUndetached(context.Context) error {
	rec, err := f.site.released(f.group)
	if err != nil || rec.Done || !slices.ContainsFunc(rec.Disks, f.site.follows) {
		return err
	}
	rec.Disks = slices.DeleteFunc(rec.Disks, f.site.follows)
	return f.save(rec)
}

// save stores rec durably.
func (f *failover) save(rec released) error {
	path := f.site.releasedPath(f.group)
	return errors.Join(durable.ReplaceJSON(path, rec), durable.SyncOSDir(filepath.Dir(filepath.Dir(path))), durable.SyncOSDir(f.site.data))
}
