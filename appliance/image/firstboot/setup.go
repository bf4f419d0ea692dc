package firstboot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/appliance/setup/service"
	"github.com/weirstor/weir/intercept/durable"
)

// Machine is the appliance being configured. Root, Dev and Sys are /, /dev and /sys, except in
// tests.
type Machine struct {
	Root, Dev, Sys string
	Run            func(ctx context.Context, args ...string) error // runs a program
	Own            func(path string) error                         // changes a file's owner to the user that runs the roles
	Say            func(format string, args ...any)                // prints a message on the console
	Memory         Memory                                          // nil: every boot is treated as the first
	Wait, Quiet    time.Duration                                   // timeout for a labelled disk; time for which the disks must be stable

	Ports     Ports                                         // DefaultPorts, except in tests
	Addresses func(card string) []string                    // InterfaceAddresses, except in tests
	Output    func(ctx context.Context, unit string) string // returns the last lines that a service has printed
}

// UpdateKeysName is the file below /etc/weir with the public keys that the settings trust to sign
// updates.
const UpdateKeysName = "update-keys"

// settingsPath is the path of the saved settings on the data disk.
const settingsPath = "appliance/settings.yaml"

// noCloudLabels are the file system labels of cloud-init's NoCloud datasource.
var noCloudLabels = []string{"cidata", "CIDATA"}

func (m *Machine) data() string           { return filepath.Join(m.Root, "var/lib/weir") }
func (m *Machine) etc(name string) string { return filepath.Join(m.Root, "etc/weir", name) }

// Setup applies the appliance's settings and returns the roles to start. It runs at every boot and
// resumes an interrupted setup. Without boot settings or saved settings, it returns ErrNoSettings.
//
// A new appliance accepts boot settings from any disk. Later, a protected machine could forge boot
// settings on its own disk, so Setup then accepts them only from a medium that such a machine
// cannot write to.
func (m *Machine) Setup(ctx context.Context) ([]string, error) {
	id := m.savedDataDiskID()
	if err := m.awaitDataDisk(ctx, id); err != nil {
		return nil, err
	}

	if id == "" { // a second labelled or empty disk may still appear
		if err := m.awaitDisks(ctx); err != nil {
			return nil, err
		}
	}

	var boot *Settings
	var err error
	asNew := id == "" && len(m.dataDisks("")) == 0
	if asNew {
		if boot, err = m.readBootSettings(ctx, true); err != nil {
			return nil, err
		}
	}

	if err := m.mountData(ctx, id, boot != nil && boot.FormatDataDisk); err != nil {
		return nil, err
	}
	if err := m.GrowDataDisk(ctx); err != nil {
		m.setLastError(err)
	}

	s, kerr := m.savedSettings()
	if !asNew {
		if boot, err = m.readBootSettings(ctx, id == "" && s == nil && kerr == nil); err != nil && s == nil {
			return nil, errors.Join(kerr, err)
		} else if err != nil {
			m.setLastError(withPrevious(err, nil))
		}
	}

	if kerr != nil && boot == nil {
		return nil, kerr
	}
	if kerr != nil {
		s = nil
	}
	if s, err = m.enforce(ctx, s, boot); err != nil {
		return nil, err
	}
	if err := m.saveDataDiskID(ctx); err != nil { // not a reason to keep the roles from starting
		m.Say("could not record which data disk belongs to this system disk; this is tried again at the next start: %v", err)
	}
	return s.roles(), nil
}

// enforce applies and returns the boot settings if their instance ID is new. Otherwise, or if that
// fails, it uses the saved settings. Boot settings replace saved settings only in
// ConfirmBootSettings.
func (m *Machine) enforce(ctx context.Context, kept, boot *Settings) (*Settings, error) {
	if boot != nil && (kept == nil || kept.Instance != boot.Instance) {
		m.Say("the boot settings of instance %q are used", boot.Instance)
		err := m.applyBootSettings(ctx, boot, kept != nil)
		if err == nil {
			return boot, nil
		}
		if kept == nil {
			return nil, err
		}
		m.setLastError(withPrevious(err, nil))
	}

	if kept == nil {
		return nil, ErrNoSettings
	}
	return kept, m.apply(ctx, kept)
}

// ErrNoSettings means that there are neither boot settings nor saved settings.
var ErrNoSettings = errors.New("the appliance is not set up yet")

// readBootSettings reads the boot settings from an attached medium, or returns nil if there are
// none. Unless anyDisk is set, it accepts only the media for which explicit is true.
func (m *Machine) readBootSettings(ctx context.Context, anyDisk bool) (*Settings, error) {
	var found, others []string
	for _, dev := range m.labelled(noCloudLabels...) {
		if m.explicit(dev) {
			found = append(found, dev)
		} else {
			others = append(others, dev)
		}
	}

	switch {
	case len(found) == 0 && anyDisk:
		found = others
	case len(found) == 0 && len(others) > 0:
		m.Say("the boot settings on %s are ignored: the appliance is already set up, and new ones must be on a CD, or on a disk that is removable or read-only",
			strings.Join(others, ", "))
	}

	switch len(found) {
	case 0:
		return nil, nil
	case 1:
		return m.readMedium(ctx, found[0])
	}

	return nil, fmt.Errorf("%w: %s all have boot settings; attach only one of them", ErrSettings, strings.Join(found, ", "))
}

func (m *Machine) readMedium(ctx context.Context, dev string) (*Settings, error) {
	dir := filepath.Join(m.Root, "run/weir-boot-settings")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if err := m.Run(ctx, "mount", "-o", "ro", dev, dir); err != nil {
		return nil, fmt.Errorf("%w: boot settings on %s: %w", ErrSettings, dev, err)
	}

	user, uerr := readSmall(filepath.Join(dir, "user-data"), bootFileBytesMax)
	meta, merr := readSmall(filepath.Join(dir, "meta-data"), bootFileBytesMax)
	backups, berr := readBackups(dir)
	unmountErr := m.Run(ctx, "umount", dir)
	if err := errors.Join(uerr, merr, berr, unmountErr); err != nil {
		return nil, fmt.Errorf("%w: boot settings on %s: %w", ErrSettings, dev, err)
	}

	s, err := ParseBootSettings(user, meta)
	if err != nil {
		return nil, fmt.Errorf("boot settings on %s: %w", dev, err)
	}

	s.backups = backups
	return &s, nil
}

// readSmall reads a file of at most bytesMax bytes, so that an attached medium cannot exhaust the
// memory.
func readSmall(path string, bytesMax int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // the file is read-only
	b, err := io.ReadAll(io.LimitReader(f, bytesMax+1))
	if err == nil && int64(len(b)) > bytesMax {
		err = fmt.Errorf("%s is larger than %d bytes", filepath.Base(path), bytesMax)
	}
	return b, err
}

// savedSettings returns the settings saved on the data disk, or nil if there are none.
func (m *Machine) savedSettings() (*Settings, error) {
	b, err := os.ReadFile(filepath.Join(m.data(), settingsPath))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	s, err := Parse(b)
	return &s, err
}

// currentSettings is savedSettings, but returns ErrNoSettings if there are none.
func (m *Machine) currentSettings() (*Settings, error) {
	s, err := m.savedSettings()
	if s == nil && err == nil {
		return nil, ErrNoSettings
	}
	return s, err
}

// saveSettings durably replaces the settings on the data disk.
func (m *Machine) saveSettings(s *Settings) error {
	b, err := s.Encode()
	if err != nil {
		return err
	}
	path := filepath.Join(m.data(), settingsPath)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if err := durable.Replace(path, b); err != nil {
		return err
	}
	return durable.SyncOSDir(m.data())
}

// setAside renames invalid saved settings, replacing any that were set aside earlier.
func (m *Machine) setAside() error {
	path := filepath.Join(m.data(), settingsPath)
	return durable.Rename(path, path+".unreadable")
}

// apply writes the settings to the files that the services read. These files do not survive a
// reboot, so apply runs at every boot.
func (m *Machine) apply(ctx context.Context, s *Settings) error {
	name := s.Hostname
	if name == "" {
		name = "weir"
	}
	if err := m.removeRoleConfigs(); err != nil {
		return err
	}

	m.awaitCards(ctx, s)
	err := os.MkdirAll(m.etc(""), 0o755)
	if err == nil {
		err = os.MkdirAll(m.data(), 0o755)
	}
	if err == nil {
		networkErr := m.writeNetwork(s)
		fileErr := os.WriteFile(filepath.Join(m.Root, "etc/hostname"), []byte(name+"\n"), 0o644)
		hostnameErr := m.Run(ctx, "hostname", name)
		err = errors.Join(networkErr, fileErr, hostnameErr)
	}
	if err != nil {
		return err
	}
	if err := m.applyTimeServers(ctx, s); err != nil {
		return err
	}

	for _, path := range slices.Sorted(maps.Keys(s.Files)) {
		if err := m.config(path, []byte(s.Files[path])); err != nil {
			return err
		}
	}

	if err := m.trust(s.UpdateKeys); err != nil {
		return err
	}
	if err := m.writeRoleConfigs(s); err != nil {
		return err
	}

	for _, role := range s.roles() { // an interrupted set-up may have left files that belong to root
		if err := m.ownIdentityFiles(role); err != nil {
			return err
		}
	}

	return m.Own(m.data())
}

func (m *Machine) writeRoleConfigs(s *Settings) error {
	for _, role := range s.roles() {
		text, err := s.roleFile(role)
		if err != nil {
			return err
		}
		if err := m.config(role+".yaml", text); err != nil {
			return err
		}
	}
	return nil
}

// removeRoleConfigs removes the configuration files of all roles, so that no role starts with
// incomplete or outdated settings.
func (m *Machine) removeRoleConfigs() error {
	var err error
	for _, role := range Roles {
		if e := os.Remove(m.etc(role + ".yaml")); !errors.Is(e, os.ErrNotExist) {
			err = errors.Join(err, e)
		}
	}
	return err
}

// trust writes the public keys for updates to the file that the console reads.
func (m *Machine) trust(keys []string) error {
	path := m.etc(UpdateKeysName)
	if len(keys) == 0 { // remove keys left by settings that failed to apply
		if err := os.Remove(path); !errors.Is(err, os.ErrNotExist) {
			return err
		}
		return nil
	}
	return os.WriteFile(path, []byte(strings.Join(keys, "\n")+"\n"), 0o644)
}

// writeRunFile replaces a file that lasts until the next boot, and that only root may read.
func (m *Machine) writeRunFile(path string, content []byte) error {
	return service.WriteFile(filepath.Join(m.Root, path), 0o600, content)
}

// config writes a file below /etc/weir that only the roles may read.
func (m *Machine) config(name string, b []byte) error {
	path := m.etc(name)

	for dir := filepath.Dir(name); dir != "."; dir = filepath.Dir(dir) {
		if err := os.MkdirAll(m.etc(dir), 0o700); err != nil {
			return err
		}
		if err := m.Own(m.etc(dir)); err != nil {
			return err
		}
	}

	if err := service.WriteFile(path, 0o600, b); err != nil {
		return err
	}
	return m.Own(path)
}
