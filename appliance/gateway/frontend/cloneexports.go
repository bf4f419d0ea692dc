package frontend

import (
	"errors"
	"fmt"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/access"
	"github.com/weirstor/weir/appliance/gateway/targetname"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/raftstore/clone"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/iscsi"
	"github.com/weirstor/weir/target/nbd"
)

// cloneExports are the NBD exports of a provider node, which serves only clones.
type cloneExports struct{ clones Clones }

var _ nbd.Exports = cloneExports{}

// StartForClones opens the frontends of a provider that are configured.
func (s *Servers) StartForClones() error {
	rules, err := openNodeAccess(s.proc)
	if err != nil {
		return err
	}

	s.admit(rules)

	ports, err := s.listen("serve-", " for clones", s.proc.Config.ServeNBD, s.proc.Config.ServeISCSI)
	if err != nil {
		return err
	}

	s.upgradeCloneRules(ports)
	if err := s.startNBD(cloneExports{s.clones}, "NBD server for clones", ports.nbd); err != nil {
		return errors.Join(err, daemon.CloseAll(ports.iscsi))
	}

	if len(ports.iscsi) > 0 {
		s.iscsi = iscsi.NewServer(cloneTargets{cloneExports{s.clones}, rules}, iscsi.Options{
			MemoryTotal: s.proc.Memory.ISCSI,
			Logger:      s.proc.Log.With("component", "iscsi"),
			Attach:      s.AttachISCSI,
			Denied:      s.admission.deniedISCSI,
			SeesHidden:  privileged,
		})

		s.serve("iSCSI target for clones", ports.iscsi, s.iscsi)
		s.proc.SetAddresses(func(at *api.Addresses) { at.ISCSI, at.ISCSIListeners = addressesOf(ports.iscsi) })
	}

	s.WarnExposed()
	return nil
}

func (c cloneExports) device(name string) (*clone.Device, error) {
	volume, of, _ := strings.Cut(name, "@")
	d, err := c.clones.CloneDevice(volume, of)
	if found, ok := d.(*clone.Device); ok && err == nil {
		return found, nil
	}
	if err == nil {
		err = fmt.Errorf("%w: clone %q", api.ErrNotFound, name)
	}
	return nil, err
}

// Export implements nbd.Exports.
func (c cloneExports) Export(name string) (target.Device, nbd.ExportInfo, error) {
	d, err := c.device(name)
	if errors.Is(err, api.ErrNotFound) {
		err = fmt.Errorf("%w: %w", nbd.ErrUnknownExport, err)
	}
	if err != nil {
		return nil, nbd.ExportInfo{}, err
	}
	return d, nbd.ExportInfo{Name: name, Description: identityOf(nil, name, d), Owner: accessKey(d)}, nil
}

// List implements nbd.Exports.
func (c cloneExports) List() []nbd.ExportInfo {
	var out []nbd.ExportInfo
	for _, d := range c.clones.CloneDevices() {
		out = append(out, nbd.ExportInfo{Name: d.Name(), Description: "clone", Owner: accessKey(d)})
	}
	return out
}

// cloneTargets presents a node's clones as iSCSI targets.
type cloneTargets struct {
	exports cloneExports
	access  *access.Table
}

var _ iscsi.Targets = cloneTargets{}

// Target implements iscsi.Targets.
func (t cloneTargets) Target(iqn string) (target.Device, iscsi.TargetInfo, error) {
	name, mark, ok := targetname.Parse(iqn)
	if !ok {
		return nil, iscsi.TargetInfo{}, iscsi.ErrUnknownTarget
	}

	d, err := t.exports.device(name)
	if errors.Is(err, api.ErrNotFound) {
		err = fmt.Errorf("%w: %w", iscsi.ErrUnknownTarget, err)
	}
	if err != nil {
		return nil, iscsi.TargetInfo{}, err
	}
	if !targetname.Matches(mark, ownerOf(d)) {
		return nil, iscsi.TargetInfo{}, fmt.Errorf("%w: %s is another volume now", iscsi.ErrUnknownTarget, name)
	}
	return d, t.info(d), nil
}

// List implements iscsi.Targets.
func (t cloneTargets) List() []iscsi.TargetInfo {
	var out []iscsi.TargetInfo
	for _, d := range t.exports.clones.CloneDevices() {
		out = append(out, t.info(d))
	}
	return out
}

func (t cloneTargets) info(d *clone.Device) iscsi.TargetInfo {
	return iscsi.TargetInfo{
		IQN:    targetname.IQN(d.Name(), ownerOf(d)),
		Unit:   targetname.Unit(d.Name(), ownerOf(d), d.ID()),
		Alias:  d.Name(),
		ID:     d.ID(),
		Owner:  accessKey(d),
		Access: iscsiAccess(t.access.Rules(accessKey(d))),
	}
}
