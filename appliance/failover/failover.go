package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/noreturn"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// The steps of a failover, as progress reports name them.
const (
	stepFence   = "fencing the group"
	stepReady   = "bringing the disks to the newest point"
	stepRelease = "releasing a disk"
	stepFill    = "writing the disks first, because this node has no NBD server (serve_nbd)"
)

// Coordinator runs failovers at a provider node. It stores its state in DATA/failovers.
type Coordinator struct {
	proc    *daemon.Process
	cluster Cluster
	clones  Clones
	rules   AccessRules
	gate    *gate.Gate // shared by all groups
	space   func(path string) reserve.Space
	served  servedCache
}

// AccessRules is the node's copy of the access rules of volumes.
type AccessRules interface {
	// AttachableAt reports whether the rules of a volume admit any host at a gateway's addresses.
	AttachableAt(group, volume ident.UUID, at api.Addresses) bool
}

// New returns the failover service of a provider node.
func New(p *daemon.Process, c Cluster, clones Clones, rules AccessRules, operations *gate.Gate) *Coordinator {
	return &Coordinator{proc: p, cluster: c, clones: clones, rules: rules, gate: operations, space: reserve.Measure}
}

// failover is one attempt to fail a group over to its standby disks. Every step can be repeated, so
// the next attempt finishes an interrupted one.
type failover struct {
	proc    *daemon.Process
	cluster Cluster
	in      api.FailoverRequest
	report  func(api.Progress)
	point   *rpc.PointInfo // the point that an operator has chosen; nil for the newest
	planned *cloneRecord   // the clone that this attempt has yet to create

	journal  *api.JournalPoint // see cluster.Selected
	coverage *api.Coverage     // likewise

	serve     bool   // a gateway is to take the group, which needs a disk for every complete volume
	onlyClone bool   // the failover is to a chosen point, in this attempt or an earlier one
	recorded  uint64 // version of the machine's record that has this attempt's disks

	fencedAt api.Point // the point to which the recorded loss refers; zero if an earlier attempt has fenced the group

	// As of the latest refresh:
	site    standbySite
	group   *rpc.GroupStatus
	id      ident.GroupID
	plan    api.Failover
	partial []string // with serve: the volumes that are in their first sync, and are missing in group
}

// refresh reads only the failover's own group, so that its cost does not grow with the batch. Checks
// that concern other groups must precede the first refresh.
func (f *failover) refresh(ctx context.Context) error {
	site, err := readSiteOf(ctx, f.proc, f.cluster, f.site.clones, f.id.UUID[:])
	if err != nil {
		return err
	}
	return f.load(site)
}

// load updates the group and its plan from site.
func (f *failover) load(site standbySite) error {
	site = site.withEmptied([]string{f.in.Group}) // newBatch has selected the group
	g, err := site.group(f.in.Group)
	if err != nil {
		return err
	}

	id, err := rpc.ToGroup(g.GetGroup())
	if err != nil {
		return err
	}
	if f.serve {
		g, f.partial = describe.WithoutPartial(g)
	}

	otherPoint := f.point != nil && describePoint(f.point).Digest != g.GetMachine().GetLive().GetPoint().GetDigest()
	site.again = describe.Adopted(g) && otherPoint
	f.site, f.group, f.id = site, g, id

	if f.planned == nil {
		f.plan, err = site.plan(g, f.in)
		return err
	}

	f.plan, err = site.standbyPlan(g, f.in)
	if err == nil {
		site.addClone(&f.plan, g, f.planned)
	}
	return err
}

// settled reports whether the machine was failed over at this node and is protected there, so that
// only its disks are left to report.
func (f *failover) settled() bool {
	return describe.Adopted(f.group) && f.plan.State == api.FailoverDone
}

// allowed refuses a group whose machines may still be running.
func (f *failover) allowed() error {
	if f.in.Force || !f.plan.NeedsForce() {
		return nil
	}

	switch contact.State(f.plan.Contact) {
	case contact.Moved:
		advice := "if that cutover cannot be finished, add --force"
		if f.plan.Kind == "" {
			advice = api.Steps(api.Step("to serve its volumes", api.ServeCommand(f.plan.Name)), advice)
		}
		return api.WithAdvice(fmt.Errorf("%w: group %s was cut over, so it has already left gateway %s", api.ErrConflict, f.plan.Name, f.plan.Gateway), advice)
	case contact.Online:
		return api.Advise(fmt.Errorf("%w: gateway %s was online within the last %s, and a failover loses the writes that it has not sent", api.ErrConflict, f.plan.Gateway, contact.UnreachableAfter),
			"a migration at the gateway loses nothing; to fail over anyway, add --force")
	}

	return api.Advise(fmt.Errorf("%w: it is not known whether gateway %s is running, because nodes have just started or are unreachable", api.ErrConflict, f.plan.Gateway),
		"%s", api.Step("if you know that it is gone, add --force; otherwise check the nodes and try again", "weir cluster status"))
}

// prepare does all that can fail before the fence.
func (f *failover) prepare(ctx context.Context) error {
	if err := f.prepareRecords(); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	if err := f.forgetUndetached(); err != nil || len(f.in.Disks) == 0 || f.onlyClone {
		return err
	}
	if err := f.addDisks(ctx); err != nil {
		return err
	}
	return f.complete()
}

// finish serves the clone of a fenced group, if it needs one. It brings the standby disks to the
// newest point, and releases them.
func (f *failover) finish(ctx context.Context) error {
	steps := []func(context.Context) error{f.endReservation, f.recordPlace, f.serveClone}
	if !f.onlyClone {
		steps = append(steps, f.handOutDisks)
	}
	for _, step := range append(steps, f.awaitRecord) {
		if err := step(ctx); err != nil {
			return fmt.Errorf("group %s is fenced, and the same command finishes its failover: %w", f.plan.Name, err)
		}
	}
	return nil
}

// handOutDisks releases the standby disks at the newest readable point.
func (f *failover) handOutDisks(ctx context.Context) error {
	for _, step := range []func(context.Context) error{f.ready, f.compare, f.recordPlace, f.release} {
		err := step(ctx)
		if errors.Is(err, errPointChanged) {
			return f.handOutDisks(ctx)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// addDisks adds the requested paths as standby disks at this node, unless they already are standby
// disks.
func (f *failover) addDisks(ctx context.Context) error {
	for _, v := range f.group.GetVolumes() {
		d := &rpc.Disk{
			Group:      f.group.GetGroup(),
			Volume:     v.GetVolume(),
			VolumeName: v.GetName(),
			Node:       f.site.node,
			Place:      f.in.Disks[v.GetName()],
			Policy:     config.DiskPolicies[0],
		}
		if d.Place == "" || v.GetPartial() || !slices.Contains(f.plan.Lacking, v.GetName()) {
			continue
		}

		d.Kind = kindOf(d.Place)
		if err := f.cluster.AddDisk(ctx, f.id, d); err != nil {
			return err
		}
	}

	return f.refresh(ctx)
}

// complete returns an error if a required volume has no disk.
func (f *failover) complete() error { return cmp.Or(f.missingDisks(false)...) }

// missingDisks returns an error for each required volume that has no disk. With adding, a path in
// the request counts as a disk.
func (f *failover) missingDisks(adding bool) (errs []error) {
	if f.onlyClone {
		return nil
	}

	for _, v := range f.group.GetVolumes() {
		name, place := v.GetName(), f.in.Disks[v.GetName()]
		optional := place == "" && !f.serve && (f.plan.State == api.FailoverDone || slices.Contains(f.plan.Exempt, name))
		switch {
		case optional, slices.Contains(f.in.Without, name), !slices.Contains(f.plan.Lacking, name):
		case adding && place != "" && !v.GetPartial():
			if !filepath.IsAbs(place) {
				errs = append(errs, api.Advise(fmt.Errorf("%w: %q is not an absolute path", api.ErrInvalid, place), "give the absolute path on this node"))
			}
		default:
			errs = append(errs, f.site.missingDiskError(f.group, v))
		}
	}

	return errs
}

// fence takes the group from its gateway. The gateway cannot commit from then on, and refuses
// writes once it learns of this. It is the point of no return, also for the other groups of the
// request.
func (f *failover) fence(ctx context.Context) error {
	if describe.FailedOver(f.group) {
		return noreturn.Pass(ctx)
	}

	f.report(api.Progress{What: stepFence})
	if err := f.refresh(ctx); err != nil { // adding disks may have taken long, and the loss must be that at the fence
		return err
	}
	if err := f.allowed(); err != nil {
		return err
	}
	if err := noreturn.Pass(ctx); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()

	nobody := chain.FailedOver(f.id)
	r, err := f.cluster.OpenSession(ctx, &rpc.OpenSessionRequest{
		Group:       f.group.GetGroup(),
		Gateway:     nobody[:],
		GatewayName: f.plan.Gateway,
		Takeover:    true,
		Replace:     true,
		Holder:      f.group.GetGateway(),
	})
	if err != nil {
		return api.Advise(fmt.Errorf("fencing group %s: %w", f.plan.Name, err),
			"%s", api.Step("a failover needs a majority of the nodes; to check them", "weir cluster status"))
	}

	if loss := &f.plan.Loss; loss.Known && loss.AsOf.IsZero() { // the gateway accepts writes until it learns of the fence
		loss.AsOf = describe.Group(f.group, f.site.now).Gateway.Heard
	}

	end := r.GetHead().GetEnd()
	if f.plan.Unreadable > 0 {
		end = f.group.GetHead().GetEnd()
	}

	f.proc.Event("warning", "failover.fenced", fmt.Sprintf("group %s is failed over at point %d, and fenced on gateway %s; lost: %s",
		f.plan.Name, end, f.plan.Gateway, f.plan.Loss.Text()))
	f.recordLoss(r.GetTerm(), f.plan.Loss)
	return f.until(ctx, func() (bool, error) { return f.group.GetTerm() >= r.GetTerm(), nil }) // the node that answers may be behind
}

// recordLoss stores what the machine loses if it starts from the point of the plan.
func (f *failover) recordLoss(term uint64, loss api.Loss) {
	f.fencedAt = f.plan.Point
	if err := writeRecord(f.proc.Files, f.site.recordDir(f.group), lossFile, recordedLoss{term, loss}); err != nil {
		f.proc.Log.Warn("cannot record what the failover has lost", "group", f.plan.Name, "err", err) // the machines matter more
	}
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

// diskPatience is how long a failover waits for a disk before it names it.
const diskPatience = 5 * time.Second

// ready waits until every disk has reached the newest readable point.
func (f *failover) ready(ctx context.Context) error {
	began := time.Now()
	return f.until(ctx, func() (bool, error) {
		if !describe.FailedOver(f.group) {
			return false, f.takenError()
		}
		if f.plan.Point.Time.Before(f.fencedAt.Time) {
			f.recordLoss(f.site.fenceTerm(f.group), lossAt(f.plan.Loss, f.fencedAt, f.plan.Point))
		}

		waiting, err := f.awaitedDisk()
		if err != nil {
			return false, err
		}

		p := api.Progress{What: stepReady, Unit: "bytes"}
		for _, d := range f.plan.Disks {
			p.Done, p.Total = p.Done+int64(d.Changed), p.Total+int64(d.Change)
		}

		if time.Since(began) >= diskPatience {
			p.Waiting = waiting
		}

		f.report(p)
		return waiting == "", f.complete()
	})
}

// awaitedDisk applies diskSet.await to the plan.
func (f *failover) awaitedDisk() (string, error) {
	set := diskSet{done: f.plan.State == api.FailoverDone}
	for _, d := range f.plan.Disks {
		if f.site.follows(d) {
			set.attached = append(set.attached, d)
		} else {
			set.released = append(set.released, d)
		}
	}

	clone, err := f.site.storedClone(f.group)
	if err != nil {
		return "", err
	}
	if clone != nil {
		set.clone = clone.Point
	}

	readable, err := rpc.ToPoint(f.group.GetHead())
	if err != nil {
		return "", err
	}
	return set.await(readable)
}

// refreshAtSamePoint is refresh, but returns errPointChanged if the disks of a fenced group may
// have advanced since the last one.
func (f *failover) refreshAtSamePoint(ctx context.Context) error {
	before := describe.RPCPoint(f.group.GetHead())
	if err := f.refresh(ctx); err != nil {
		return err
	}
	if describe.FailedOver(f.group) && describe.RPCPoint(f.group.GetHead()) != before {
		return errPointChanged
	}
	return nil
}

// compare verifies the disks that another program may have written to.
func (f *failover) compare(ctx context.Context) error {
	for _, d := range f.plan.Disks {
		if f.in.SkipCompare || !f.site.follows(d) {
			continue
		}
		if err := f.cluster.CompareDisk(ctx, d, f.report); err != nil {
			return err
		}
	}
	return nil
}

// release detaches the chosen disks. The group's other standby disks stay attached for the gateway
// that takes the group next.
func (f *failover) release(ctx context.Context) error {
	term, disks := f.site.fenceTerm(f.group), f.plan.Disks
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

	if f.plan.Unreadable > 0 {
		if err := f.refreshAtSamePoint(ctx); err != nil {
			return err
		}
	}

	rec.Done = true
	f.proc.Event("warning", "failover.done", fmt.Sprintf("the disks of group %s are ready for use; nothing protects them yet", f.plan.Name))
	return f.save(rec)
}

// releaseDisk detaches one disk and adds it to rec. A disk that is recorded and detached is trusted
// by later attempts. It is therefore recorded just before it is detached, so that a crash cannot
// hide it, and the record is reverted if the cluster refuses.
func (f *failover) releaseDisk(ctx context.Context, rec *released, d api.Disk) error {
	if err := f.refreshAtSamePoint(ctx); err != nil { // comparing may have taken hours
		return err
	}

	before := *rec

	switch {
	case !describe.FailedOver(f.group) || f.site.fenceTerm(f.group) != rec.Term:
		return f.takenError()
	case slices.ContainsFunc(rec.Disks, func(x api.Disk) bool { return x.ID == d.ID }):
	case !f.site.follows(d):
		return fmt.Errorf("%w: it was detached in the meantime, so its content is not known", api.ErrConflict)
	case slices.ContainsFunc(f.site.disks, func(x api.Disk) bool { return x.ID == d.ID && x.State == api.DiskConflict }):
		return api.Advise(fmt.Errorf("%w: another program has written to it in the meantime", api.ErrConflict), "%s", api.Step("for details", "weir disk list"))
	default:
		rec.Disks = append(rec.Disks, d)
		if err := f.save(*rec); err != nil {
			return err
		}
		f.reserveStandby(d)
	}

	err := f.cluster.DetachDisk(ctx, d)
	if errors.Is(err, rpc.ErrInUse) {
		saveErr := f.save(before)
		return errors.Join(err, saveErr)
	}
	return err
}

// forgetUndetached removes from the record any disk that an earlier attempt recorded but did not
// detach.
func (f *failover) forgetUndetached() error {
	rec, err := f.site.released(f.group)
	if err != nil || rec.Done || !slices.ContainsFunc(rec.Disks, f.site.follows) {
		return err
	}
	rec.Disks = slices.DeleteFunc(rec.Disks, f.site.follows)
	return f.save(rec)
}

// save stores rec durably.
func (f *failover) save(rec released) error {
	return writeRecord(f.proc.Files, f.site.recordDir(f.group), releasedFile, rec)
}
