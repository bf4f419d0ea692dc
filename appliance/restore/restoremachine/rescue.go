package restoremachine

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/appliance/restore/vmrestore"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// PrepareRescue implements admin.MachineRestorer.
func (s *Service) PrepareRescue(ctx context.Context, name string, in api.MachineRestore,
	report func(api.Progress)) (out api.MachineRestored, err error) {
	m, err := s.find(ctx, name, in.Point, in.Digest)
	switch {
	case err != nil:
		return out, err
	case !cluster.IsReadable(m.info):
		return out, cluster.CheckReadable(m.info)
	case m.status.Kind == api.SourceVM && isAbsentServer(m.seen):
		return out, api.Advise(fmt.Errorf("%w: this gateway protects only the copy of server %s", api.ErrInvalid, m.name),
			"to bring the server home, connect the command to gateway %s; to restore the copy, leave out --disk", m.seen.GetMachine().GetHome().GetGateway())
	case m.status.Kind == api.SourceVM:
		return out, api.Advise(fmt.Errorf("%w: machine %s is a VM, whose images its gateway writes", api.ErrInvalid, m.group.Name), "leave out --disk")
	case in.As != "" || in.Directory != "" || in.Stop:
		return out, fmt.Errorf("%w: --as, --dir and --stop apply only to VMs", api.ErrInvalid)
	}

	out, err = m.describe(ctx, in.DryRun)
	refusal := m.checkHere()
	protectedHere := refusal == nil && m.status.Kind != "" // an agent runs in the copy, and this is the gateway of its new site
	returns := isAbsentServer(m.seen) && !protectedHere && !m.group.CutoverRunning()
	if returns {
		refusal = m.checkReturn(in.NoUndo)
		out.AdoptedFrom = m.seen.GetGatewayName()
		out.Notes = append(out.Notes, m.returnNotes()...)
	}

	if err := cmp.Or(refusal, err); err != nil {
		return out, err
	}

	if returns && !in.DryRun {
		if m, err = s.bringHome(ctx, m, in, report); err != nil {
			return out, err
		}
	}

	for _, d := range m.point.Disks {
		if d.Name == vm.NVRAMDisk { // of the server's copy
			continue
		}
		out.Disks = append(out.Disks, api.RestoredDisk{
			Name:   d.Name,
			Action: api.RestoreOverwrite,
			Format: "raw",
			Size:   d.Volume.GetSize(),
		})
	}

	if !in.NoUndo {
		err = s.keepNewest(group.WithWaitReport(ctx, report), m, &out)
	}
	if err != nil || in.DryRun {
		return out, err
	}
	return out, s.expectRescued(ctx, m)
}

// expectRescued has a worker wait for the server's next round.
func (s *Service) expectRescued(ctx context.Context, m machine) error {
	point, err := rpc.ToPoint(m.point.ID)
	if err != nil {
		return err
	}

	r := record{
		Machine: m.group.Name,
		Target:  vmrestore.Target{UUID: hex.EncodeToString(point.Group.UUID[:]), Name: m.group.Name},
		Point:   point,
		Number:  m.info.GetNumber(),
	}

	_, end, err := s.begin(ctx, m.group, r)
	if err != nil {
		return err
	}
	defer end()
	return s.store(r)
}

// keepNewest makes the last round the undo snapshot. No agent runs in a rescue system, so there can
// be no later one.
func (s *Service) keepNewest(ctx context.Context, m machine, out *api.MachineRestored) error {
	if last := m.status.Last; last != nil && !out.DryRun {
		if err := m.awaitSaved(ctx, ident.Seq(last.End)); err != nil {
			return err
		}
	}

	newest, err := m.newest(ctx)
	if err != nil {
		return apierr.FromCluster(err)
	}

	out.Undo = cmp.Or(newest.GetName(), m.undoName(ctx))
	unsaved := "later writes are not saved"
	if out.AdoptedFrom != "" {
		unsaved = "it shows the copy, so the writes that the original server never sent are not saved"
	}

	out.Notes = append(out.Notes, "the undo snapshot is the newest recovery point, of "+api.TimeText(time.Unix(0, newest.GetTime()))+"; "+unsaved)
	if out.DryRun || newest.GetName() != "" {
		return nil
	}

	_, err = s.names.NameSnapshot(ctx, m.group.Name, cluster.ExactLabel(newest.GetPoint()),
		api.SnapshotName{Name: out.Undo, ExpireSeconds: int64(group.SafetyLifetime.Seconds())})
	return err
}
