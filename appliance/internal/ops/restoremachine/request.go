package restoremachine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/group"
	"github.com/weirstor/weir/appliance/internal/pointdev"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/appliance/transfer/vmrestore"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/rpc"
)

// shutdownPatience is how long a guest may take to shut down.
const shutdownPatience = time.Minute

// request is a request to restore a VM.
type request struct {
	api.MachineRestore
	machine machine
	foreign bool // see Service.target
	record  record
	plan    vmrestore.Plan
	save    bool // record.Undo has yet to be taken
	result  api.MachineRestored
}

// RestoreVM implements admin.MachineRestorer.
func (s *Service) RestoreVM(ctx context.Context, name string, in api.MachineRestore, report func(api.Progress)) (_ api.MachineRestored, err error) {
	q := &request{MachineRestore: in}
	if q.machine, err = s.find(ctx, name, in.Point, in.Digest); err != nil {
		return q.result, err
	}
	q.record = record{Machine: q.machine.group.Name, Number: q.machine.info.GetNumber(), Salvage: in.Salvage}
	q.record.Point, err = rpc.ToPoint(q.machine.point.ID)
	if err == nil {
		q.record.Target, q.foreign, err = s.target(q.machine, in)
	}
	if err == nil {
		err = s.plan(ctx, q)
	}
	switch {
	case err != nil:
	case in.DryRun:
		q.result.Written, err = q.estimate(ctx)
	case q.plan.Running && !in.Stop:
		err = api.Advise(fmt.Errorf("%w: VM %s is running, and was not changed", api.ErrConflict, q.plan.Domain), "shut it down, or add --stop")
	default:
		err = s.carryOut(ctx, q, report)
	}
	return q.result, err
}

// plan inspects the VM, and completes the record and the result from that.
func (s *Service) plan(ctx context.Context, q *request) (err error) {
	m, r := q.machine, &q.record
	if r.inPlace() {
		err = m.checkHere()
	}
	if err == nil {
		q.plan, err = vmrestore.Inspect(ctx, r.Target, m.point)
	}
	if err == nil {
		q.result, err = m.describe(ctx, q.DryRun)
	}
	if err != nil {
		return err
	}
	p, out := q.plan, &q.result
	_, hasProtector := s.vms.Source(r.Machine)
	protected := hasProtector && !m.status.Ended()
	r.Target.Name, r.Stamp, r.Undo, q.save = p.Domain, p.Stamp, "", false
	switch {
	case p.Guarded:
		earlier, _ := s.read(r.Target.UUID) // without it, the snapshot is still in the list
		r.Undo, out.Notes = earlier.Undo, append(out.Notes, "an earlier restore of this VM is not complete, and this one replaces it")
	case q.foreign && !p.Missing:
		return api.Advise(fmt.Errorf("%w: VM %s exists, and this gateway does not protect it as machine %s", api.ErrConflict, p.Domain, r.Machine),
			"restore to a new VM with --as and an unused name")
	case q.NoUndo || !slices.ContainsFunc(p.Disks, overwritesDisk):
	case !protected:
		return api.Advise(fmt.Errorf("%w: machine %s is no longer protected, so its present state cannot be saved", api.ErrConflict, r.Machine),
			"protect it again, or restore beside it with --as NAME, or give up its present state with --no-undo")
	default:
		r.Undo, q.save = m.undoName(ctx), true
	}
	if r.inPlace() && m.status.Ended() {
		out.Notes = append(out.Notes, "the machine's protection was stopped, and the restore does not start it again")
	}
	out.Domain, out.Libvirt, out.Running, out.Created = p.Domain, r.Target.Libvirt, p.Running, p.Missing
	out.Disks, out.Undo, out.Notes = p.Disks, r.Undo, append(out.Notes, p.Notes...)
	return nil
}

func overwritesDisk(d api.RestoredDisk) bool {
	return d.Action == api.RestoreOverwrite && d.Name != vm.NVRAMDisk
}

// estimate returns the bytes that would be written if the VM were equal to its newest point.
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
		if action != api.RestoreCreate && slices.Equal(now.GetVolume(), v.GetVolume()) {
			source, err := blocksync.NewSource(m.point.Conn, newest.GetPoint(), now, nil)
			if err != nil {
				return 0, err
			}
			return source.BytesChangedSince(ctx, m.point.ID)
		}
	}
	whole, err := pointdev.At(m.group.Cluster.Calls, m.info, v.GetName(), fmt.Sprint(m.point.ID.GetEnd()))
	if err != nil {
		return 0, err
	}
	return whole.DataBytes(ctx)
}

func (s *Service) carryOut(ctx context.Context, q *request, report func(api.Progress)) error {
	ctx, end, err := s.begin(ctx, q.machine.group, q.record)
	if err != nil {
		return err
	}
	defer end()
	unpin, err := s.pin(ctx, q.machine)
	if err != nil {
		return err
	}
	defer unpin()
	if err := s.prepare(ctx, q, report); err != nil {
		return err
	}
	written, err := s.write(ctx, q.machine, q.record, report)
	if err != nil {
		return s.explainFailure(ctx, q.record, err)
	}
	q.result.Written, q.result.Received, q.result.Lost = written.Written, written.Received, written.Lost
	return nil
}

// prepare stops the VM, saves its state, and stores the record.
func (s *Service) prepare(ctx context.Context, q *request, report func(api.Progress)) error {
	wasRunning := q.plan.Running
	if wasRunning {
		report(api.Progress{What: "shutting down VM " + q.plan.Domain})
		if err := vmrestore.Stop(ctx, q.record.Target, shutdownPatience); err != nil {
			return fmt.Errorf("stopping VM %s: %w", q.plan.Domain, err)
		}
	}
	if err := s.plan(ctx, q); err != nil { // the VM has stopped, or a worker may have changed it
		return err
	}
	q.result.Running = wasRunning
	if q.save {
		report(api.Progress{What: "saving the present state as snapshot " + q.record.Undo})
		if err := s.saveState(ctx, q.machine.group, q.record); err != nil {
			return api.Advise(fmt.Errorf("VM %s is shut off and unchanged, because its present state cannot be saved: %w", q.plan.Domain, err),
				"remove the cause, or restore beside it with --as NAME, or give up its present state with --no-undo")
		}
	}
	return s.store(q.record)
}

// saveState takes the undo snapshot. Unlike other snapshots, it waits for its round without a limit, because that reads all disks.
func (s *Service) saveState(ctx context.Context, g *group.Group, r record) error {
	if earlier, _ := s.read(r.Target.UUID); earlier.Written { // this round also copies what that restore wrote
		defer g.ExpectRestored(earlier.Number)()
	}
	s.pause(ctx, r, 0)
	saved, err := g.MakePoint(ctx, r.Undo, func(ctx context.Context, name string) (ident.Seq, error) {
		release, err := g.Protector().HoldNewRound(ctx)
		if err != nil {
			return 0, err
		}
		defer release()
		end, err := g.Path.Seal(ctx, name)
		if end != 0 {
			g.RecordLifetime(name, end, group.Lifetime{Keep: group.SafetyLifetime})
		}
		return end, err
	})
	return cmp.Or(err, awaitCounted(ctx, g, ident.Seq(saved.Point.End)))
}
