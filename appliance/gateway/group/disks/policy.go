package disks

import (
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// Policy says which volumes of a group must have a standby disk, as the group's record stores it.
type Policy struct {
	Mode    string       `json:"mode,omitempty"`     // api.StandbyRequired or api.StandbyNone; empty for api.StandbyAuto
	Exempt  []ident.UUID `json:"exempt,omitempty"`   // by UUID, so that a new volume with an old name is not exempt
	HadDisk bool         `json:"had_disk,omitempty"` // the group has had a standby disk since the mode was last set
}

// EffectiveMode returns the mode, or "" if that depends on the gateway's other groups.
func (p Policy) EffectiveMode() string {
	if p.Mode == "" && p.HadDisk {
		return api.StandbyRequired
	}
	return p.Mode
}

// PolicyStore keeps a Policy on stable storage.
type PolicyStore interface {
	Get() Policy
	Change(func(*Policy)) error
}

// ExemptMax bounds the exempt volumes of a group, so that the report of a gateway with the most
// groups stays within rpc.MaxPolicyEntries.
const ExemptMax = 6

// ChangePolicy stores the group's standby policy.
func (m *Manager) ChangePolicy(in api.StandbyPolicy) error {
	var p Policy
	switch in.Mode {
	case api.StandbyAuto:
	case api.StandbyRequired, api.StandbyNone:
		p.Mode = in.Mode
	default:
		return fmt.Errorf("%w: standby mode %q: want auto, required or none", api.ErrInvalid, in.Mode)
	}

	if len(in.Except) > ExemptMax {
		return api.Advise(fmt.Errorf("%w: %d exempt volumes: a group may have %d", api.ErrInvalid, len(in.Except), ExemptMax),
			"move the volumes that need no standby disk to a group of their own")
	}

	for _, name := range in.Except {
		v, err := m.opt.Volume(name)
		if err != nil {
			return fmt.Errorf("%w in group %s", err, m.opt.Name)
		}
		p.Exempt = append(p.Exempt, v.ID().UUID)
	}

	if err := m.opt.Policy.Change(func(stored *Policy) { *stored = p }); err != nil {
		return err
	}

	m.opt.Event("info", "group.standby", fmt.Sprintf("group %s: standby disks: %s", m.opt.Name, in.Mode))
	return nil
}

// Wanted reports false if an operator has declared that v needs no standby disk.
func (m *Manager) Wanted(v *intercept.Volume) bool {
	p := m.opt.Policy.Get()
	return p.Mode != api.StandbyNone && !slices.Contains(p.Exempt, v.ID().UUID)
}

// RememberDisk records it if the group has a standby disk, so that the group still requires one
// after the disk is detached, as it is by a cutover or failover.
func (m *Manager) RememberDisk() {
	if m.opt.Policy.Get().HadDisk {
		return
	}
	_, disks, _ := m.opt.Cluster.LatestOf(m.opt.Path.ID())
	if !slices.ContainsFunc(disks, (*rpc.DiskStatus).GetOpened) { // a disk that cannot be opened is removed again
		return
	}
	if err := m.opt.Policy.Change(func(p *Policy) { p.HadDisk = true }); err != nil {
		m.opt.Proc.Log.Debug("cannot record that the group has a standby disk", "group", m.opt.Name, "err", err) // retried after the next poll
	}
}
