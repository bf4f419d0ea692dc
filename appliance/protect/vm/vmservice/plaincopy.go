package vmservice

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
)

// An administrator's consent to decrypted copies is an empty file, for one machine or for all VMs
// of the host. It is no field of a record, because the previous release refuses unknown fields.
const (
	plainCopyName     = "plain-copy"
	hostPlainCopyName = "vms-plain-copy"
)

func (s *Service) plainCopyPath(machine string) string {
	return filepath.Join(s.dir(machine), plainCopyName)
}

func (s *Service) hostPlainCopyPath() string {
	return filepath.Join(s.proc.Config.Data, hostPlainCopyName)
}

// checkPlainCopy refuses to copy an encrypted disk without consent. The machine's definition shows
// for which disks the consent was given at another host, because only a round that has passed this
// check marks a disk as encrypted there. It does not take mu.
func (s *Service) checkPlainCopy(ctx context.Context, machine string, encrypted []string) error {
	if len(encrypted) == 0 || s.acceptsPlainCopy(machine) {
		return nil
	}

	copied, err := s.definedDisks(ctx, machine)
	if err != nil {
		return err
	}

	for _, disk := range encrypted {
		accepted := func(d api.MachineDisk) bool { return d.Encrypted && d.Volume == api.MachineVolume(machine, disk) }
		if !slices.ContainsFunc(copied, accepted) {
			return fmt.Errorf("disk %s is encrypted, and its copies at both sites would not be; %s", disk,
				api.Step("leave the disk out with --exclude, or accept that with", "weir protect vm NAME --plain-copy"))
		}
	}
	return nil
}

// definedDisks returns the disks in the definition of a machine's latest round, if there was one.
func (s *Service) definedDisks(ctx context.Context, machine string) ([]api.MachineDisk, error) {
	g, err := s.groups.Find(machine)
	if errors.Is(err, api.ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}

	stored, err := g.NewestMachine(ctx)
	if err != nil || len(stored) == 0 {
		return nil, err
	}

	def, err := machinedef.Decode(stored)
	return def.Disks, err
}

func (s *Service) acceptsPlainCopy(machine string) bool {
	_, ownErr := os.Stat(s.plainCopyPath(machine))
	_, hostErr := os.Stat(s.hostPlainCopyPath())
	return ownErr == nil || hostErr == nil
}

// acceptPlainCopy durably records the consent for one machine.
func (s *Service) acceptPlainCopy(machine string) error {
	if err := s.proc.Files.MkdirAll(s.dir(machine)); err != nil {
		return err
	}
	return s.proc.Files.Replace(s.plainCopyPath(machine), nil)
}

// setHostPlainCopy records the consent of a rule for all VMs, or withdraws it with the rule.
func (s *Service) setHostPlainCopy(rule api.VMProtect) error {
	switch {
	case rule.Once:
		return s.proc.Files.RemoveAll(s.hostPlainCopyPath())
	case rule.PlainCopy:
		return s.proc.Files.Replace(s.hostPlainCopyPath(), nil)
	}
	return nil
}
