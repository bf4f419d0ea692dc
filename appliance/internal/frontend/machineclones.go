package frontend

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/weirstor/weir/appliance/internal/access"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/raftstore/clone"
	"github.com/weirstor/weir/target"
)

// machineClones closes a node's clones of protected machines by default, before it returns their
// devices.
type machineClones struct {
	Clones
	proc    *daemon.Process
	cluster *cluster.Client
	rules   *access.Table
}

func (m machineClones) CloneDevice(volume, name string) (target.Device, error) {
	d, err := m.Clones.CloneDevice(volume, name)
	if found, ok := d.(*clone.Device); ok && err == nil {
		m.closeIfProtected(found)
	}
	return d, err
}

func (m machineClones) CloneDevices() []*clone.Device {
	all := m.Clones.CloneDevices()
	for _, d := range all {
		m.closeIfProtected(d)
	}
	return all
}

// closeIfProtected remembers a protected machine in a file, because a restarted node also serves
// its clones while the cluster has no leader.
func (m machineClones) closeIfProtected(d *clone.Device) {
	if m.rules.ClosedByDefault(accessKey(d)) {
		return
	}

	marker := filepath.Join(m.proc.Config.Data, "access", "machines", d.Group().UUID.String())
	if _, err := os.Stat(marker); errors.Is(err, os.ErrNotExist) {
		if g, _, _ := m.cluster.LatestOf(d.Group()); g.GetMachine().GetKind() == "" {
			return
		}
		err := m.proc.Files.MkdirAll(filepath.Dir(marker))
		if err == nil {
			err = m.proc.Files.Replace(marker, nil)
		}
		if err != nil {
			m.proc.Log.Warn("after a restart, this clone of a protected machine is open until the cluster answers", "clone", d.Name(), "err", err)
		}
	}

	m.rules.CloseByDefault(accessKey(d))
}
