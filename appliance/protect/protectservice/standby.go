package protectservice

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/group/disks"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/disk"
)

// standbyRetry is the time between two attempts to add a standby disk.
const standbyRetry = 5 * time.Second

// setStandby asks for a standby disk for every present and future volume.
func (m *machine) setStandby(in api.ProtectionStandby) error {
	if !filepath.IsAbs(in.Directory) {
		return api.At("directory", api.Advise(fmt.Errorf("%w: %q is not an absolute path", api.ErrInvalid, in.Directory),
			"give the whole path, as the provider node sees it"))
	}

	if err := m.checkStandby(in); err != nil {
		return api.At("directory", err)
	}

	m.changing.Lock()
	defer m.changing.Unlock()

	if err := m.checkActive(); err != nil {
		return err
	}
	return m.change(func(r *record) { r.Standby, r.HadStandby = &in, nil })
}

// FollowDefaultStandby gives a machine the cluster's default directory, or none if in is nil,
// unless the machine has its own.
func (s *Service) FollowDefaultStandby(name string, in *api.ProtectionStandby) error {
	m, err := s.find(name)
	if err != nil {
		return err
	}

	due := func() bool {
		r := m.stored.Load()
		return m.ended(r) == "" && (r.Standby == nil || r.Standby.Default) && !reflect.DeepEqual(r.Standby, in)
	}

	if !due() {
		return nil
	}

	m.changing.Lock()
	defer m.changing.Unlock()

	if !due() {
		return nil
	}
	return m.change(func(r *record) { r.Standby, r.HadStandby = in, nil })
}

// checkStandby refuses a directory in which the file of a present volume may be the disk of a
// machine. addStandbyDisks checks again, and reports all other obstacles.
func (m *machine) checkStandby(in api.ProtectionStandby) error {
	ctx, cancel := context.WithTimeout(m.life, cluster.CallTimeout)
	defer cancel()
	for _, v := range m.path.Volumes() {
		if err := m.sys.CheckStandbyPlace(ctx, v, m.standbyPath(in, v), in.Node); errors.Is(err, disks.ErrRefused) {
			return err
		}
	}
	return nil
}

// standbyPath returns the file for the standby disk of v. A volume that replaces another one gets a
// file of its own, because a failover needs the old file until the new volume is in a recovery
// point. The node then deletes the old file.
func (m *machine) standbyPath(s api.ProtectionStandby, v *intercept.Volume) string {
	had := m.stored.Load().HadStandby
	if slices.ContainsFunc(m.sys.Predecessors(v), func(id ident.UUID) bool { return slices.Contains(had, id) }) {
		return filepath.Join(s.Directory, s.Prefix+v.Name()+disk.ReplacementSuffix(v.ID()))
	}
	return filepath.Join(s.Directory, s.Prefix+v.Name()+".raw")
}

// addStandbyDisks gives each volume a standby disk once, so that a disk that an operator or a
// failover has detached stays detached.
func (m *machine) addStandbyDisks() {
	for {
		m.mu.Lock()
		changed := m.changed
		m.mu.Unlock()

		asked, err := m.stored.Load().Standby, m.addMissingDisks()
		if m.life.Err() != nil {
			return
		}

		m.mu.Lock()
		news := err != nil && (m.standby == nil || m.standby.Error() != err.Error())
		m.standby = err
		m.mu.Unlock()

		if news {
			m.sys.Event("warning", "disk.waiting", err.Error())
		}

		var retry <-chan time.Time
		if err != nil {
			retry = time.After(standbyRetry)
		}

		for waiting := true; waiting; { // after a failure, only a new directory ends the pause
			select {
			case <-m.life.Done():
				return
			case <-retry:
				waiting = false
			case <-changed:
				m.mu.Lock()
				changed = m.changed
				m.mu.Unlock()
				waiting = err != nil && m.stored.Load().Standby == asked
			}
		}
	}
}

func (m *machine) addMissingDisks() error {
	var errs []error
	for _, v := range m.path.Volumes() {
		r := m.stored.Load()
		if r.Standby == nil || slices.Contains(r.HadStandby, v.ID().UUID) || m.ended(r) != "" || m.sys.HasDiverged() || m.sys.ReplicationOff() {
			continue
		}
		if r.Standby.Default && !m.sys.WantsStandbyDisk(v) {
			continue
		}
		d := config.Disk{Volume: v.Name(), Kind: "raw", Place: m.standbyPath(*r.Standby, v), Node: r.Standby.Node}
		if err := m.addDisk(v, d); err != nil {
			errs = append(errs, fmt.Errorf("the standby disk %s of volume %s could not be added: %w", d.Place, v.Name(), err))
		}
	}

	return errors.Join(errs...)
}

// addDisk adds d, unless v already has a standby disk. A refused disk counts as handled, so that it
// is not taken later.
func (m *machine) addDisk(v *intercept.Volume, d config.Disk) error {
	ctx, cancel := context.WithTimeout(m.life, cluster.AddDiskTimeout)
	defer cancel()
	switch added, err := m.sys.AddStandbyDisk(ctx, v, d); {
	case errors.Is(err, disks.ErrRefused):
		m.sys.Event("warning", "disk.left_out", fmt.Sprintf("volume %s gets no standby disk: %v", d.Volume, err))
	case err != nil:
		return err
	case added:
		m.sys.Event("info", "disk.added", fmt.Sprintf("standby disk %s was added to volume %s", d.Place, d.Volume))
	}
	return m.change(func(r *record) { r.HadStandby = slices.Concat(r.HadStandby, []ident.UUID{v.ID().UUID}) })
}
