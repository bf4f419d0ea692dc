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

// backupBytesMax bounds a backup on a seed: it is kept in memory until there is a data disk.
const backupBytesMax = 64 << 20

// readBackups reads the backups of roles beside user-data: up.tar, gateway.tar or provider.tar.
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

// restore puts the configuration of roles into their data folders. A folder that holds something is left alone. Each is there as a
// whole or not at all, also when it is cut off.
func (m *Machine) restore(backups map[string][]byte) error {
	for _, role := range slices.Sorted(maps.Keys(backups)) {
		to := filepath.Join(m.data(), role)
		part := to + ".restored"
		if err := os.RemoveAll(part); err != nil {
			return err
		}
		if _, err := backup.Load(bytes.NewReader(backups[role]), part); err != nil {
			return fmt.Errorf("%w: %s.tar: %w", ErrSeed, role, err)
		}
		if err := m.ownAll(part); err != nil {
			return err
		}
		err := durable.Rename(part, to)
		if errors.Is(err, fs.ErrExist) {
			m.Say("%s.tar of the seed is left alone: the data disk holds a folder of that role already", role)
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

// ownAll gives a folder and all below it to the user of the roles.
func (m *Machine) ownAll(dir string) error {
	return filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return m.Own(path)
	})
}
