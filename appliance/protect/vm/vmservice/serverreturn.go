package vmservice

import (
	"cmp"
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/machine/platform"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// FetchServer takes the group of a physical server back from the standby site, and returns once
// this gateway's copy equals the newest point. The outdated copy becomes a branch. The work
// continues after ctx has ended, and the call can be repeated. With acceptLoss, the newest point
// that can be read is enough.
func (s *Service) FetchServer(ctx context.Context, g *rpc.GroupStatus, acceptLoss bool, report func(api.Progress)) error {
	entry := s.entryOf(g)
	if entry == nil {
		return fmt.Errorf("%w: this gateway has the group of machine %s under another name", api.ErrConflict, g.GetName())
	}
	if s.held(g) != nil {
		return nil
	}

	outdated := entry.Current().Group
	report(api.Progress{What: "taking machine " + entry.Name + " back from the standby site"})

	if _, err := s.gateway.DecideGroup(ctx, entry.Name, api.GroupAct{
		Act:   api.ActRestore,
		From:  groupID(g).String(),
		Force: acceptLoss,
	}); err != nil {
		return err
	}

	for backoff.Sleep(ctx, adoptionPoll) == nil {
		switch st := entry.Current(); {
		case st.Err != nil:
			return st.Err
		case st.Group == nil || st.Group == outdated:
			if shown, _ := entry.Describe(); shown.DecidingProgress != nil {
				report(*shown.DecidingProgress)
			}
		case st.Group.Diverged.Get() != nil:
			return api.Advise(fmt.Errorf("%w: machine %s could not be taken back, and the server's disks are unchanged", api.ErrConflict, entry.Name),
				"%s", api.Step("to see why", "weir events"))
		case entry.Record.Get().Act == group.ActNone:
			return nil
		}
	}

	return apierr.Timeout(ctx, "machine "+entry.Name+" is taken back in the background; repeat the command afterwards")
}

// ResumeServer follows FetchServer. It accepts the rounds of the server's agent again, with the
// token and the settings that it had, and records that the server is at home. The call can be
// repeated.
func (s *Service) ResumeServer(ctx context.Context, machine string, g *rpc.GroupStatus) error {
	m := g.GetMachine()
	if err := s.deleteVMParts(machine); err != nil {
		return err
	}

	was := cmp.Or(noteOf(m.SightingBy(m.GetHome().GetGateway())).Settings, &settings{Every: float64(m.GetEveryMs()) / 1000})
	if err := s.expectRounds(ctx, machine, m, was); err != nil {
		return err
	}

	_, err := s.groups.Cluster.ChangeMachine(ctx, groupID(g), func(now *rpc.MachineRecord) error {
		if now.GetLive() != nil && now.GetLive().GetSince() != m.GetLive().GetSince() {
			return fmt.Errorf("%w: machine %s has just been failed over again", api.ErrConflict, machine)
		}
		now.Live = nil
		if now.GetHome().GetGateway() != s.proc.CertName {
			now.Home = &rpc.MachineHome{Gateway: s.proc.CertName}
		}
		return nil
	})
	return err
}

// deleteVMParts deletes the volumes with the firmware and the TPM of a server's copy. Its recovery
// points keep them.
func (s *Service) deleteVMParts(machine string) error {
	defer s.groups.BeginChange()()
	open, err := s.groups.Find(machine)
	if err != nil || open.Protector() != nil {
		return err
	}
	defer open.RecordVolumes()

	for _, part := range []string{vm.NVRAMDisk, platform.CodeName, platform.TPMName} {
		v := group.VolumeIn(open.Path, api.MachineVolume(machine, part))
		if v == nil {
			continue
		}
		if err := open.Path.DeleteVolume(v.Name()); err != nil {
			return apierr.FromVolume(err)
		}
		if err := open.RecordDeletion(v); err != nil {
			return err
		}
	}

	return nil
}

// expectRounds makes a restored group the copy of its machine again.
func (s *Service) expectRounds(ctx context.Context, machine string, m *rpc.MachineRecord, was *settings) error {
	start := startOf(api.VMProtect{Every: was.Every, CompareEvery: was.CompareEvery, Reuse: true})
	start.Kind = m.GetKind()
	if start.Kind == api.SourceServer {
		start.Source = m.GetHome().GetHost()
	}
	if _, err := s.protections.StartProtection(ctx, machine, start); err != nil {
		return err
	}
	if err := s.protections.InheritSuspect(ctx, machine); err != nil || was.Standby == nil {
		return err
	}
	return s.protections.InheritStandby(machine, *was.Standby)
}
