package vmservice

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/weirstor/weir/admin/api"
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

// checkPlainCopy refuses to begin the copy of an encrypted disk without consent. A disk that has a
// volume already continues, also at another host. It does not take mu.
func (s *Service) checkPlainCopy(machine string, encrypted []string) error {
	for _, disk := range encrypted {
		_, _, err := s.groups.LookUp(api.MachineVolume(machine, disk))
		if err == nil || s.acceptsPlainCopy(machine) {
			continue
		}
		if !errors.Is(err, api.ErrNotFound) {
			return err
		}
		return fmt.Errorf("disk %s is encrypted, and its copies at both sites would not be; %s", disk,
			api.Step("leave the disk out with --exclude, or accept that with", "weir protect vm NAME --plain-copy"))
	}
	return nil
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
