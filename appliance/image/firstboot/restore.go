package firstboot

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/weirstor/weir/appliance/backup"
	"github.com/weirstor/weir/intercept/durable"
)

// backupBytesMax limits the size of a backup beside the boot settings. The backup is held in memory
// until the data disk is mounted.
const backupBytesMax = 64 << 20

// readBackups reads the configuration backups next to user-data: up.tar, gateway.tar or
// provider.tar.
func readBackups(dir string) (map[string][]byte, error) {
	found := map[string][]byte{}
	for _, role := range Roles {
		b, err := readSmall(filepath.Join(dir, role+".tar"), backupBytesMax)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		found[role] = b
	}

	return found, nil
}

// restore unpacks each role's backup into that role's data directory, unless the directory already
// has content. Each directory appears atomically, even if restore is interrupted.
func (m *Machine) restore(backups map[string][]byte) error {
	for _, role := range slices.Sorted(maps.Keys(backups)) {
		to := filepath.Join(m.data(), role)
		part := to + ".restored"
		if err := os.RemoveAll(part); err != nil {
			return err
		}
		if _, err := backup.Load(bytes.NewReader(backups[role]), part); err != nil {
			return fmt.Errorf("%w: %s.tar: %w", ErrSettings, role, err)
		}
		if err := m.chownAll(part); err != nil {
			return err
		}

		err := durable.Rename(part, to)
		if errors.Is(err, fs.ErrExist) {
			m.Say("%s.tar of the boot settings is ignored, because the data disk already has a directory for that role", role)
			err = os.RemoveAll(part)
		} else if err == nil {
			m.Say("the configuration of role %s is restored from %s.tar", role, role)
		}

		if err != nil {
			return err
		}
	}

	return nil
}

// chownAll recursively changes the owner of dir to the user that runs the roles.
func (m *Machine) chownAll(dir string) error {
	return filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return m.Own(path)
	})
}
