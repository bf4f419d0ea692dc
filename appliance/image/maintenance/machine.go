package maintenance

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/dustin/go-humanize"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/appliance/setup/service"
)

func (s *Service) state(ctx context.Context, _ calls.None) (api.System, error) {
	state := api.System{
		Change:    s.latestChange(),
		DataDisk:  s.dataDisk(),
		Clock:     s.Machine.Clock(),
		LastError: s.Machine.LastError(),
	}

	files, err := s.Machine.RoleSettings()
	if err != nil {
		return state, err
	}

	for _, role := range slices.Sorted(maps.Keys(files)) {
		running := s.Machine.Run(ctx, "systemctl", "is-active", service.Role(role).Unit()) == nil
		state.Services = append(state.Services, api.SystemService{
			Name:    role,
			Running: running,
			Data:    s.Machine.DataDir(role),
		})
	}

	state.Versions, err = s.versions()
	return state, err
}

func (s *Service) dataDisk() api.SystemDisk {
	disk, err := s.Machine.DataDisk()
	var fs unix.Statfs_t
	if err == nil {
		err = unix.Statfs(s.Machine.DataDir(""), &fs)
	}
	if err != nil {
		return api.SystemDisk{Error: err.Error()}
	}

	block := uint64(fs.Bsize)
	return api.SystemDisk{
		DiskBytes: disk.Bytes,
		CanGrow:   disk.CanGrow(),
		SizeBytes: fs.Blocks * block,
		FreeBytes: fs.Bavail * block,
	}
}

func (s *Service) grow(ctx context.Context, _ calls.None) (api.SystemDisk, error) {
	if err := s.begin("the growth of the data disk"); err != nil {
		return api.SystemDisk{}, err
	}
	defer s.end()

	before, err := s.Machine.DataDisk()
	if err != nil {
		return api.SystemDisk{}, err
	}
	if err := s.Machine.GrowDataDisk(ctx); err != nil {
		return api.SystemDisk{}, err
	}

	after, err := s.Machine.DataDisk()
	if err == nil && after.FileSystemBytes == before.FileSystemBytes {
		err = api.Advise(fmt.Errorf("%w: the appliance already uses all %s of the disk", api.ErrConflict, humanize.IBytes(uint64(after.Bytes))),
			"enlarge the disk in the hypervisor. If you have done that, restart the appliance, which then uses the added space")
	}

	return s.dataDisk(), err
}

func (s *Service) network(context.Context, calls.None) (api.SystemNetwork, error) {
	return api.SystemNetwork{Cards: s.Machine.Cards()}, nil
}

func (s *Service) setNetwork(ctx context.Context, in calls.With[api.SystemNetwork]) (api.SystemChange, error) {
	if in.Body.Cards == nil {
		return api.SystemChange{}, fmt.Errorf("%w: the field cards is required; an empty list selects DHCP for all cards", api.ErrInvalid)
	}
	if err := s.Machine.CheckNetwork(in.Body.Cards); err != nil {
		return api.SystemChange{}, err
	}
	return s.inBackground("the change of the network", func() error { return s.Machine.ReplaceNetwork(ctx, in.Body.Cards) })
}

func (s *Service) settings(_ context.Context, in calls.OfService) (api.ServiceSettings, error) {
	files, err := s.Machine.RoleSettings()
	text, found := files[in.Service]
	if err == nil && !found {
		err = fmt.Errorf("%w: service %q", api.ErrNotFound, in.Service)
	}
	return api.ServiceSettings{YAML: text}, err
}

func (s *Service) setSettings(ctx context.Context, in calls.SetServiceSettingsIn) (api.SystemChange, error) {
	if _, err := s.settings(ctx, in.OfService); err != nil {
		return api.SystemChange{}, err
	}
	if err := s.Machine.CheckRoleSettings(in.Service, in.Body.YAML); err != nil {
		return api.SystemChange{}, api.At("settings_yaml", err)
	}
	return s.inBackground("the change of the settings of the service weir-"+in.Service, func() error {
		return s.Machine.ReplaceRoleSettings(ctx, in.Service, in.Body.YAML)
	})
}

func (s *Service) restart(ctx context.Context, _ calls.None) (api.SystemChange, error) {
	return s.inBackground("the request to restart", func() error { return s.Machine.Run(ctx, "systemctl", "reboot") })
}

// recoverNode stops the node, recovers it, and starts it again whether or not that has succeeded.
func (s *Service) recoverNode(ctx context.Context, in calls.With[api.SystemRecover]) (api.SystemChange, error) {
	const node = service.Provider
	if !in.Body.OthersAreLost {
		return api.SystemChange{}, api.At("others_are_lost", fmt.Errorf("%w: confirm that the other nodes are permanently lost", api.ErrInvalid))
	}

	m := s.Machine
	command := []string{"weir", "provider", "recover", "--force", "--data", m.DataDir(string(node)),
		"--config", filepath.Join(m.Root, node.ConfigFile())} // the command runs as the owner of the data directory
	if in.Body.AcceptLoss {
		command = append(command, "--accept-loss")
	}

	return s.inBackground("the recovery of the node", func() error {
		err := m.Run(ctx, "systemctl", "stop", node.Unit())
		if err == nil {
			err = m.Run(ctx, command...)
		}
		startErr := m.Run(ctx, "systemctl", "start", node.Unit())
		return errors.Join(err, startErr)
	})
}
