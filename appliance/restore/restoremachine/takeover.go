package restoremachine

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/target/shell"
)

// findVM is like find, but also finds a VM that this gateway must take over first. The result then
// has no group.
func (s *Service) findVM(ctx context.Context, name string, in api.MachineRestore) (machine, error) {
	m, err := s.find(ctx, name, in.Point, in.Digest)
	if errors.Is(err, api.ErrUnsupported) || errors.Is(err, api.ErrInvalid) || err == nil && in.As != "" || !s.needsTakeOver(m) {
		return m, err
	}

	seen, notAbandoned := s.groups.FindAbandoned(ctx, name)
	switch {
	case notAbandoned != nil:
		return m, err
	case in.As != "":
		return m, api.Advise(fmt.Errorf("%w: this gateway does not protect machine %s, so it cannot restore a copy of it", api.ErrConflict, name), "%s",
			api.Step("to restore the machine itself on this host", shell.Join("weir", "restore", name, "--at", in.Point)))
	}

	m = machine{name: seen.GetName(), proc: s.proc, cluster: s.groups.Cluster}
	m.status.Kind = api.SourceVM
	m.id.UUID = [16]byte(seen.GetGroup())

	if m.source, err = s.vms.PlanTakeOver(seen, in.Libvirt); err != nil {
		return m, err
	}

	err = m.load(ctx, in.Point, in.Digest)
	return m, err
}

// needsTakeOver reports whether the gateway lacks a current copy of a machine, or a protector for
// it.
func (s *Service) needsTakeOver(m machine) bool {
	if m.group == nil || m.status.Kind == "" || m.seen != nil && m.seen.GetGatewayName() != s.proc.CertName {
		return true
	}
	_, restoring := m.group.Gate.InProgress(gate.RestoreMachine, gate.UnfinishedRestore)
	return m.status.Kind == api.SourceVM && m.source.UUID+m.source.QMP == "" && !m.status.Ended() && !restoring
}

// takeOver adopts the machine of a request, and looks it up again.
func (s *Service) takeOver(ctx context.Context, q *request, report func(api.Progress)) (err error) {
	r := q.record
	report(api.Progress{What: "taking machine " + r.Machine + " over from gateway " + q.machine.seen.GetGatewayName()})
	if err := s.vms.TakeOver(ctx, q.machine.seen, r.Target.Libvirt, r.Target.Name, report); err != nil {
		return err
	}
	q.machine, err = s.findRecorded(ctx, r)
	return err
}
