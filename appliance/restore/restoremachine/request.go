package restoremachine

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/appliance/restore/vmrestore"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// request is a request to restore a VM.
type request struct {
	api.MachineRestore
	machine machine
	foreign bool // see Service.target
	record  record
	plan    vmrestore.Plan
	save    bool              // record.Undo has yet to be taken
	stopped bool              // this request has shut the VM down
	known   vmrestore.Options // its Baseline and Fetched, which no record keeps
	result  api.MachineRestored

	damaged     []string // the disks on which an earlier restore has missed damage
	allowRounds func()   // ends the hold of the undo snapshot, and can be repeated
	verified    bool     // the running VM was compared with its copy, and any difference was copied
	unverified  bool     // that comparison has failed
	adoptedFrom string   // the gateway from which the request takes the machine over
}

// RestoreVM implements admin.MachineRestorer.
func (s *Service) RestoreVM(ctx context.Context, name string, in api.MachineRestore, report func(api.Progress)) (_ api.MachineRestored, err error) {
	q := &request{MachineRestore: in, allowRounds: func() {}}
	if q.machine, err = s.findVM(ctx, name, in); err != nil {
		return q.result, err
	}
	if err := cluster.CheckReadable(q.machine.info); err != nil {
		return q.result, err
	}
	if q.machine.group == nil {
		q.adoptedFrom = q.machine.seen.GetGatewayName()
	}

	q.record = record{Machine: q.machine.name, Number: q.machine.info.GetNumber(), Salvage: in.Salvage, Start: in.Start}
	q.record.Point, err = rpc.ToPoint(q.machine.point.ID)
	if err == nil {
		q.record.Target, q.foreign, err = s.target(ctx, q.machine, in)
	}
	if g := q.machine.group; err == nil && g != nil && !in.DryRun {
		_, err = g.Gate.Supersede(ctx, q.record.op())
	}
	if err == nil {
		err = s.plan(ctx, q)
	}
	if g := q.machine.group; err == nil && g != nil {
		err = g.Gate.Check(q.record.op())
	}

	switch {
	case err != nil:
	case in.DryRun:
		if q.result.Written, err = q.estimate(ctx); err == nil {
			err = s.noteFullReads(ctx, q)
		}
	case q.plan.Running && !in.Stop:
		err = api.Advise(fmt.Errorf("%w: VM %s is running, and was not changed", api.ErrConflict, q.plan.Domain), "shut it down, or add --stop")
	case q.plan.Confirmation != "" && q.plan.Confirmation != in.Confirm: // before a takeover
		err = api.At("confirm", api.Advise(fmt.Errorf("%w: the cluster's definition of VM %s was not confirmed", api.ErrConflict, q.plan.Domain),
			"check the notes of a dry run, and send its confirmation"))
	default:
		err = s.carryOut(ctx, q, report)
	}

	return q.result, err
}

// plan inspects the VM, and completes the record and the result from that.
func (s *Service) plan(ctx context.Context, q *request) (err error) {
	m, r := q.machine, &q.record
	if r.inPlace() {
		r.Target.Autostart = r.Target.Autostart || m.seen.GetMachine().GetHome().GetAutostart() // a takeover replaces the home
		q.damaged = s.protections.DamagedDisks(m.name)
		err = m.checkHere()
	}

	if err == nil {
		q.plan, err = vmrestore.Inspect(ctx, r.Target, m.point)
	}
	if err == nil && q.Start {
		err = q.plan.StartError
	}

	if err == nil && q.plan.Missing && len(q.OnlyDisks()) > 0 {
		err = api.WithAdvice(fmt.Errorf("%w: VM %s must be created, so it needs all of its disks", api.ErrInvalid, q.plan.Domain),
			api.Step("leave out --only, or write one disk to a file with", "weir snapshot export VOLUME@POINT FILE"))
	}

	if err == nil {
		q.result, err = m.describe(ctx, q.DryRun)
	}
	if err == nil {
		err = s.planUndo(ctx, q)
	}
	if err != nil {
		return err
	}

	p, out := q.plan, &q.result
	r.Target.Name, r.Stamp = p.Domain, p.Stamp
	if r.inPlace() {
		out.Notes = append(out.Notes, m.notes()...)
	}

	out.Domain, out.Libvirt, out.Running, out.Created, out.AdoptedFrom = p.Domain, r.Target.Libvirt, p.Running, p.Missing, q.adoptedFrom
	out.Disks, out.Undo, out.Notes, out.Confirmation = p.Disks, r.Undo, append(out.Notes, p.Notes...), p.Confirmation
	return nil
}

// planUndo decides whether the present state is saved, and refuses a request that would lose it
// unnoticed.
func (s *Service) planUndo(ctx context.Context, q *request) error {
	m, r, p, known := q.machine, &q.record, q.plan, q.machine.seen.GetMachine()
	writer := describe.Writer(known)
	r.Undo, q.save = "", false
	r.Torn = r.inPlace() && (p.Guarded || writer != "" && (writer != s.proc.CertName || r.Target.Returned))

	if only := known.GetWriter().GetOnly(); r.Torn && writer != "" && !covers(q.OnlyDisks(), only) {
		return api.Advise(fmt.Errorf("%w: %s, and --only leaves some of them out", api.ErrConflict, describe.HalfWritten(known)), "%s", describe.HalfWrittenAction(known))
	}

	switch {
	case p.Guarded || r.Torn:
		earlier, err := s.read(r.Target.UUID) // without it, the snapshot is still in the list
		note := "an earlier restore of this VM is not complete, and this one replaces it"
		if err != nil {
			earlier.Target.Only = known.GetWriter().GetOnly()
		} else if earlier.Point != r.Point {
			note += "; that one was to point " + earlier.end()
		}
		r.Undo, q.result.Notes = earlier.Undo, append(q.result.Notes, note)
		return q.checkRepetition(earlier)
	case q.foreign && !p.Missing:
		return api.Advise(fmt.Errorf("%w: VM %s exists, and this gateway does not protect it as machine %s", api.ErrConflict, p.Domain, r.Machine),
			"restore to a new VM with --as and an unused name")
	case q.NoUndo || !slices.ContainsFunc(p.Disks, overwritesDisk):
		return nil
	}

	r.Undo, q.save = m.undoName(ctx), true
	for _, disk := range p.Replaced {
		q.result.Notes = append(q.result.Notes, "disk "+disk+" cannot be read, so the undo snapshot has its content of the last round")
	}

	return s.checkSavable(m)
}

// covers reports whether the value a of --only includes all disks of the value b.
func covers(a, b []string) bool {
	return len(a) == 0 || len(b) > 0 && !slices.ContainsFunc(b, func(disk string) bool { return !slices.Contains(a, disk) })
}

// checkRepetition refuses the arguments that cannot be applied to a half-written VM.
func (q *request) checkRepetition(earlier record) error {
	creates := slices.ContainsFunc(q.plan.Disks, func(d api.RestoredDisk) bool {
		return d.Action == api.RestoreCreate || filepath.Dir(d.Image) == filepath.Clean(q.Directory)
	})
	switch {
	case earlier.Undo == "" && !q.NoUndo && !covers(earlier.Target.Only, q.OnlyDisks()):
		return api.Advise(fmt.Errorf("%w: the unfinished restore of VM %s is limited to %s, and the other disks cannot be saved until it has ended", api.ErrConflict,
			q.plan.Domain, strings.Join(earlier.Target.Only, ", ")), "finish it with the same --only first, or give up their present state with --no-undo")
	case q.plan.Guarded && q.Directory != "" && q.Directory != earlier.Target.Directory && !creates:
		return api.Advise(fmt.Errorf("%w: the unfinished restore of VM %s already has its images, so --dir cannot place them", api.ErrConflict, q.plan.Domain),
			"leave out --dir")
	}

	return nil
}

// estimate returns the bytes that would be written if the VM were equal to its newest readable
// point.
func (q *request) estimate(ctx context.Context) (total int64, _ error) {
	m := q.machine
	newest, err := m.newest(ctx)
	for _, d := range m.point.Disks {
		i := slices.IndexFunc(q.plan.Disks, func(x api.RestoredDisk) bool { return x.Name == d.Name && x.Action != api.RestoreKeep })
		if err == nil && i >= 0 {
			var n int64
			n, err = m.bytesToWrite(ctx, d.Volume, newest, q.plan.Disks[i].Action)
			total += min(n, d.Volume.GetSize())
		}
	}
	return total, apierr.FromCluster(err)
}

func (m machine) bytesToWrite(ctx context.Context, v *rpc.VolumeState, newest *rpc.PointInfo, action api.RestoreAction) (int64, error) {
	for _, now := range newest.GetVolumes() {
		if m.group != nil && action != api.RestoreCreate && slices.Equal(now.GetVolume(), v.GetVolume()) {
			source, err := blocksync.NewSource(m.point.Conn, newest.GetPoint(), now, nil)
			if err != nil {
				return 0, err
			}
			return source.BytesChangedSince(ctx, m.point.ID)
		}
	}

	whole, err := pointdev.At(m.cluster.Calls, m.info, v.GetName(), fmt.Sprint(m.point.ID.GetEnd()))
	if err != nil {
		return 0, err
	}
	return whole.DataBytes(ctx)
}

func (s *Service) carryOut(ctx context.Context, q *request, report func(api.Progress)) error {
	if q.machine.group == nil {
		if err := s.takeOver(ctx, q, report); err != nil {
			return err
		}
	}

	ctx, end, err := s.begin(ctx, q.machine.group, q.record)
	if err != nil {
		return err
	}
	defer end()

	pin := s.pinID(q.record.Target.UUID, q.record.Point)
	s.requested.Store(pin, true)
	defer func() {
		s.requested.Delete(pin)
		s.sweepDue.Store(true)
		s.sweepPins(ctx)
	}()

	if err := s.pin(ctx, q.record); err != nil {
		return err
	}
	defer func() {
		q.allowRounds()
		q.known.Fetched.Close()
	}()

	if err := s.prepareUnlessRefused(ctx, q, report); err != nil {
		return q.offerStart(ctx, err)
	}

	written, err := s.write(ctx, q.machine, q.record, q.known, report)
	if err != nil {
		return q.offerStart(ctx, s.explainFailure(ctx, q.record, err))
	}

	q.result.Written, q.result.Received, q.result.Lost = written.Written, written.Received, written.Lost
	q.result.Compared, q.result.CompareLater = written.Compared, len(written.Assumed) > 0
	q.result.Disks, q.result.Untracked = written.Disks, written.Untracked
	err = s.start(ctx, q.record)
	q.result.Started = q.Start && err == nil
	return err
}

// offerStart adds advice to the failure of a restore that has stopped the VM, unless its disks are
// half-written.
func (q *request) offerStart(ctx context.Context, failure error) error {
	t := q.record.Target
	if guarded, err := vmrestore.Guarded(ctx, t); !q.stopped || q.record.Torn || guarded || err != nil {
		return failure
	}
	return api.Advise(failure, "%s", strings.TrimSpace(api.Steps(api.ProblemOf(failure).Action,
		api.Step("the restore has shut the VM down; to start it as it is", shell.Join("virsh", "--connect", t.Libvirt, "start", t.Name)))))
}
