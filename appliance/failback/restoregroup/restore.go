package restoregroup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
)

const restoreRetry = 2 * time.Second

// restorer replaces the directory of a closed group with one that it fills from the cluster. It
// fills NAME.restoring, renames NAME to a branch, renames the new directory to NAME, and updates
// the record. The directories and the record are its only state, so an interrupted restore resumes
// at any step.
type restorer struct {
	home   *group.Home
	proc   *daemon.Process
	report func(what string, p *api.Progress)
	taken  bool // an attempt has taken the group from its gateway
	lost   []replicate.LostBlocks
}

// takingRemote is a connection to the provider that records whether it has been granted a session.
type takingRemote struct {
	*replicate.Remote
	taken *bool

	// holder, if set, is the only gateway from which the group may be taken. A restore that is
	// resumed then cannot undo a failover or a takeover that has happened since.
	holder ident.UUID
}

func (r takingRemote) OpenSession(ctx context.Context, q replicate.SessionRequest) (replicate.Session, error) {
	q.Holder = r.holder
	s, err := r.Remote.OpenSession(ctx, q)
	*r.taken = *r.taken || err == nil
	return s, err
}

// RestoreIfDecided carries out a restore that the record of a closed group asks for. It is called
// before the group is opened. The caller passes the lost blocks to ReportLost.
func RestoreIfDecided(
	ctx context.Context, home *group.Home, report func(what string, p *api.Progress),
) ([]replicate.LostBlocks, error) {
	r := &restorer{home: home, proc: home.Proc, report: report}
	if err := r.undoForDecision(ctx); err != nil {
		return nil, err
	}
	err := r.run(ctx)
	home.Similar = nil // a later restore must not use it
	return r.lost, err
}

// run retries the restore until it succeeds, an operator cancels it, or ctx ends. After a permanent
// error the group stays as it was, and an event gives the reason.
func (r *restorer) run(ctx context.Context) error {
	record := r.home.Record.Get()
	if record.Act != group.ActRestore && record.Act != group.ActCancel {
		return nil
	}

	attempt, stop := r.untilCanceled(ctx)
	defer stop()

	// Nothing needs to be fetched if an interrupted restore, or a failback, has filled the
	// directory.
	if done, err := r.finishRestore(); err != nil || done {
		return err
	}
	if done, err := r.useFilled(ctx); err != nil || done {
		return err
	}

	for {
		// The last attempt may have failed after it had set the old directory aside. It is then too
		// late to cancel.
		if done, err := r.finishRestore(); err != nil || done {
			return err
		}

		if r.canceled() {
			return r.endCanceled(record)
		}

		stopWatching := r.watchOutage(attempt)
		done, err := r.restore(attempt)
		stopWatching()

		// An adoption names the gateway that it replaces, and fails if another one has the group.
		adoptionRefused := !record.Holder.IsZero() && errors.Is(err, rpc.ErrOwned)
		switch {
		case err == nil:
			r.home.Event("info", "group.restored", fmt.Sprintf("group %s %s", r.home.Name, done))
			r.report("", nil)
			return nil
		case ctx.Err() != nil:
			// The gateway is stopping. The record keeps the decision, so the next start resumes.
			return fmt.Errorf("restoring group %s: %w", r.home.Name, err)
		case r.canceled():
			continue
		case errors.Is(err, rpc.ErrInUse):
			r.report("restoring group "+r.home.Name+
				": waiting for the gateway that has it to send its last writes; "+
				"to continue without them, cancel the restore, and repeat it with --force", nil)
			_ = backoff.Sleep(attempt, daemon.ProgressInterval) // the loop checks for both causes
			continue
		case isPermanent(err) || adoptionRefused:
			return r.endFailed(err)
		}

		r.home.Event("warning", "group.restoring",
			fmt.Sprintf("restoring group %s: %v; trying again", r.home.Name, err))
		r.reportObstacle(obstacleText(err))
		_ = backoff.Sleep(attempt, restoreRetry) // the loop checks for both causes
	}
}

// endCanceled ends a restore that an operator has canceled. It returns nil if the group can be
// opened as it was.
func (r *restorer) endCanceled(record group.Record) error {
	r.report("", nil)
	r.home.Event("warning", "group.restore_failed", CanceledText(r.home.Name, record.From))

	err := Abandon(r.home)
	if !record.Holder.IsZero() { // an adoption has no earlier directory to open
		return errors.Join(errors.New("the adoption was canceled"), err)
	}
	return err
}

// endFailed ends a restore after the permanent error cause. It returns nil if the group can be
// opened as it was.
func (r *restorer) endFailed(cause error) error {
	// Without an earlier directory, continuing would create an empty group.
	if exists, err := daemon.Exists(r.home.Dir()); err != nil || !exists {
		return errors.Join(fmt.Errorf("restoring group %s: %w", r.home.Name, cause), err)
	}

	text := r.failureText(cause)
	if wouldLose(cause) {
		text += "\nTo restore only the volumes that the provider has in full, at the newest point that it can read, " +
			"add --force. The rest then stays at the group's present gateway"
	}
	r.home.Event("error", "group.restore_failed", text)
	return Abandon(r.home)
}

const outageAdvice = "check the provider nodes and the link, and it continues when they work again"

func (r *restorer) reportObstacle(obstacle string) {
	what := "restoring group " + r.home.Name
	r.report(what+" is held up: "+obstacle, &api.Progress{What: what, Waiting: obstacle})
}

// watchOutage reports an unreachable cluster until stop is called, because the calls of an attempt
// wait for the cluster instead of failing.
func (r *restorer) watchOutage(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		for backoff.Sleep(ctx, daemon.ProgressInterval) == nil {
			if outage := r.home.Cluster.Outage(); outage.Unreached() {
				r.reportObstacle(outage.Text() + "; " + outageAdvice)
			}
		}
	})

	return func() {
		cancel()
		watching.Wait()
	}
}

// obstacleText returns one line with the cause of an attempt's failure and the way out.
func obstacleText(err error) string {
	cause := strings.ReplaceAll(shell.OneLine(api.ProblemOf(err).Cause()), "\n", "; ")
	switch {
	case wouldLose(err):
		return cause + "; to continue from an earlier point, cancel the restore, and repeat it with --force"
	case errors.Is(apierr.FromCluster(err), api.ErrUnavailable):
		return cause + "; " + outageAdvice
	}
	return cause + "; it continues when you have removed the cause"
}

func (r *restorer) canceled() bool { return r.home.Record.Get().Act == group.ActCancel }

// untilCanceled returns a context that also ends when an operator cancels the restore. The caller
// must call stop.
func (r *restorer) untilCanceled(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		defer cancel()
		for !r.canceled() && backoff.Sleep(ctx, daemon.ProgressInterval) == nil {
		}
	})
	return ctx, func() {
		cancel()
		watching.Wait()
	}
}

// Abandon removes the decision to restore a closed group, and what the restore has fetched. The
// group's own directory is unchanged.
func Abandon(home *group.Home) error {
	from := home.Record.Get().From

	// If the directory has another group, or cannot be read, the cluster's group is not at this
	// gateway. That is recorded before the decision is removed.
	if own, _ := intercept.GroupIn(home.Dir()); own != from {
		if err := home.SetUnrestored(from, true); err != nil {
			return err
		}
	}

	_ = home.Proc.Files.RemoveAll(home.RestoringDir()) // leftovers only use space until the next restore
	return home.Record.Change(func(f *group.Record) {
		f.Act = group.ActNone
		f.From = ident.GroupID{}
		f.Disks = nil
		f.Reserved = nil
	})
}

// CanceledText says what it means that the restore of the cluster's group from into the named group
// was canceled.
func CanceledText(name string, from ident.GroupID) string {
	text := "the restore of group " + name + " was canceled, and its volumes here are unchanged. " +
		"If the restore had already taken the group from another gateway, nothing protects it now; " +
		"restore again with --from " + from.String() + ", or run on that gateway"
	return api.Step(text, "weir group takeover GROUP")
}

// failureText says what a restore that has failed permanently has changed.
func (r *restorer) failureText(err error) string {
	if r.taken {
		text := fmt.Sprintf("group %s was not restored: %v. "+
			"Its volumes here are unchanged, but the gateway that had the group is already fenced. "+
			"Remove the cause and restore again with --from %s, or run on that gateway",
			r.home.Name, err, r.home.Record.Get().From)
		return api.Step(text, "weir group takeover GROUP")
	}
	return fmt.Sprintf("group %s was not restored, and its volumes are unchanged: %v", r.home.Name, err)
}

// isPermanent reports whether a retry cannot succeed, or would fetch everything again only to fill
// the disk.
func isPermanent(err error) bool {
	if vfs.IsNoSpace(err) {
		return true
	}

	permanent := []error{
		replicate.ErrEmpty, replicate.ErrUnreadable, chain.ErrPartial,
		rpc.ErrForeign, rpc.ErrUnknown, rpc.ErrBadRequest, rpc.ErrDamaged,
		intercept.ErrArgument, intercept.ErrRestored, intercept.ErrImage, intercept.ErrInUse,
		os.ErrPermission, target.ErrNoSpace,
	}
	return slices.ContainsFunc(permanent, func(e error) bool { return errors.Is(err, e) })
}

// restore fills a new directory, sets the old one aside as a branch, and puts the new one in its
// place. It returns a summary for users.
func (r *restorer) restore(ctx context.Context) (done string, err error) {
	record := r.home.Record.Get()
	dir := r.home.RestoringDir()
	if err := prepareDir(r.proc.Files, dir, record); err != nil {
		return "", err
	}

	client, hangUp, err := r.home.Cluster.Dial(&r.home.Traffic)
	if err != nil {
		return "", err
	}
	defer hangUp()

	remote := replicate.NewRemote(client)
	remote.Ballot = r.proc.HeldBallot
	lossAccepted, err := decideLoss(ctx, r.home, rpc.NewProviderClient(client), record.From)
	if err != nil {
		return "", err
	}

	// The adoption of a machine loses nothing, because the machine's disks have all data. It
	// therefore needs no --force, and reports no loss.
	adoption := !record.Holder.IsZero() && len(record.Disks) == 0
	taking := takingRemote{remote, &r.taken, record.Holder}
	opt := replicate.RestoreOptions{
		Group:        record.From,
		Provider:     taking,
		Content:      remote,
		Gateway:      r.home.Shared.GatewayID,
		GatewayName:  r.proc.CertName,
		Cluster:      record.Cluster,
		Dir:          dir,
		Intercept:    r.home.PathOptions(),
		NamesInUse:   r.home.Shared.Owner.NamesInUse(r.home),
		TrustImages:  record.TrustDisks,
		CheckSpace:   spaceCheck(r.home),
		Force:        record.Force || adoption,
		LossAccepted: lossAccepted,
		Report:       r.reportStep,
	}

	// Existing disks become the volumes as they are. Otherwise the content is fetched, except for
	// the blocks that the old directory already has.
	var filled replicate.Filled
	if len(record.Disks) > 0 {
		opt.Provider = fittingRemote{taking, record.Disks}
		filled, done, err = r.continueOnDisks(ctx, opt, record.Disks)
	} else {
		old := intercept.OpenOldContent(r.proc.Files.FS(), r.home.Dir())
		defer old.Close()
		opt.Near = old.ReadAt
		opt.Similar = r.home.Similar
		opt.HashesOnly = adoption && !r.proc.InPair() // the first round reads the content from the VM
		filled, err = replicate.Restore(ctx, opt)
		done = filledText(filled)
	}

	if err != nil {
		return "", err
	}

	r.lost = filled.Lost
	if !adoption {
		reportLoss(r.home, filled)
	}

	// The old directory is touched only now that the new one is complete. From here on,
	// finishRestore completes an interrupted restore.
	if err := r.putAside(); err != nil {
		return "", err
	}
	if err := r.putInPlace(); err != nil {
		return "", err
	}

	r.purgeReplaced(ctx, record.From)
	return done, nil
}

// reportStep reports the progress of one step of a restore, in bytes.
func (r *restorer) reportStep(step string, done, total int64) {
	step = "restoring group " + r.home.Name + ": " + step
	r.report(fmt.Sprintf("%s, %d of %d MiB", step, done>>20, total>>20), &api.Progress{
		What:  step,
		Done:  done,
		Total: total,
		Unit:  "bytes",
	})
}

// continueOnDisks makes the disks, which it gets by volume, the group's volumes. It also returns a
// summary for users.
func (r *restorer) continueOnDisks(
	ctx context.Context, opt replicate.RestoreOptions, disks map[string]string,
) (_ replicate.Filled, summary string, err error) {
	opt.Images, err = InspectImages(disks, nil, opt.TrustImages)
	if err != nil {
		return replicate.Filled{}, "", err
	}

	// A disk is known to hold a point only if its reservation, or else its sidecar, shows that
	// nothing has written to it since.
	reserved := r.home.Record.Get().Reserved
	opt.Holds = func(p ident.Point, v chain.VolumeState) (replicate.Held, bool) {
		if content, ok := reserved.Unwritten(disks[v.Name], v); ok {
			scheme := v.Scheme.Key.Below(content.Boundary)
			return replicate.Held{Point: content.Point, State: content.State, Scheme: scheme}, true
		}
		return replicate.Held{Point: p, State: v.State, Scheme: v.Scheme}, disk.Unwritten(disks[v.Name], p, v)
	}

	done, err := replicate.Continue(ctx, opt, disks)
	if err != nil {
		return replicate.Filled{}, "", err
	}

	if done.NoHashes != nil {
		r.home.Event("warning", "group.unverified", fmt.Sprintf(
			"the disks of group %s cannot be checked against their recovery point, "+
				"so any damage in them will be replicated: %v", r.home.Name, done.NoHashes))
	}

	if len(done.Unverified) == 0 {
		summary = "continues on its disks; reads are checked against the hashes of the point that they hold"
		return done.Filled, summary, nil
	}

	summary = fmt.Sprintf("continues with the content of its disks, "+
		"because a machine may have written to those of %s; the differences from point %s are sent next",
		strings.Join(done.Unverified, ", "), done.Point)
	return done.Filled, summary, nil
}

// spaceCheck returns the check that keeps a restore out of the reserve of the gateway's file
// system.
func spaceCheck(home *group.Home) func(n int64) error {
	return func(n int64) error { return freeSpace(home).Check("the restore", n) }
}

func freeSpace(home *group.Home) reserve.Space { return reserve.Measure(home.RestoringDir()) }

// prepareDir makes the restore directory fillable. Blocks from an earlier attempt are reused by
// hash, so only the checkpoint, which makes the directory a group, is removed. A restore that
// continues on existing disks cannot reuse them, and removes everything.
func prepareDir(files durable.Files, dir string, f group.Record) error {
	if len(f.Disks) > 0 {
		return files.RemoveAll(dir)
	}
	if err := files.FS().Remove(filepath.Join(dir, checkpoint.FileName)); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// useFilled installs a directory that a failback filled while the group was still open.
func (r *restorer) useFilled(ctx context.Context) (done bool, err error) {
	record := r.home.Record.Get()
	if record.Filled == "" {
		return false, nil
	}

	// If the directory does not hold the expected group, an ordinary restore takes over.
	if filled, err := intercept.GroupIn(r.home.RestoringDir()); err != nil || filled != record.From {
		return false, r.home.Record.Change(func(record *group.Record) {
			record.Filled = ""
			record.InPlace = nil
		})
	}

	// A failback in place has written to the old directory's bases, so no branch remains to be
	// kept.
	if record.InPlace != nil {
		err = r.takeBases()
	} else {
		err = r.putAside()
	}

	if err != nil {
		return false, err
	}
	if err := r.putInPlace(); err != nil {
		return false, err
	}

	r.home.Event("info", "group.restored", fmt.Sprintf("group %s %s", r.home.Name, record.Filled))
	if record.InPlace == nil {
		r.purgeReplaced(ctx, record.From)
		err = r.home.RemoveEmptyBranches()
	}

	return true, err
}

// purgeReplaced deletes the cluster's record of another group that a restore has set aside, if that
// group was empty.
func (r *restorer) purgeReplaced(ctx context.Context, restored ident.GroupID) {
	if b := r.home.Record.Get().Branches; len(b) > 0 && b[len(b)-1].Group != restored {
		r.home.PurgeIfEmpty(ctx, b[len(b)-1].Group)
	}
}
