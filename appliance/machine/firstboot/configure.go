package firstboot

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	// unsetPath is there as long as nobody has said what the appliance shall be, and says why that is so.
	unsetPath = "run/weir/unset"
	lockPath  = "run/weir/lock"
)

// ErrIsSetUp says that an appliance has its settings already.
var ErrIsSetUp = errors.New("the appliance is set up already")

// SetupOrAsk is Setup; an appliance that nobody has told what to be, that lacks a disk for it, or whose settings can not be put into
// force, gets an address by DHCP, so that it can be asked by browser or at its console. The roles are none then, and the error is
// one that asking does not mend.
func (m *Machine) SetupOrAsk(ctx context.Context) ([]string, error) {
	roles, err := m.Setup(ctx)
	if err == nil || ctx.Err() != nil {
		return roles, err
	}
	m.Say("%v", err)
	path := filepath.Join(m.Root, unsetPath)
	asks := errors.Join(m.withdraw(), os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(err.Error()), 0o644), m.network(nil, nil))
	if errors.Is(err, ErrNoSettings) || errors.Is(err, ErrNoDisk) || errors.Is(err, ErrSeed) {
		return nil, asks
	}
	return nil, errors.Join(err, asks)
}

// Unset says why the appliance is not set up; "" when it is.
func (m *Machine) Unset() string {
	b, _ := os.ReadFile(filepath.Join(m.Root, unsetPath))
	return string(b)
}

// Configure sets an appliance up that is not, as Setup does with a seed. The roles that it returns have to be started. What fails or
// is cut off at any of its steps can be done again: the settings are kept only when they could be put into force.
func (m *Machine) Configure(ctx context.Context, s Settings) ([]string, error) {
	unlock, err := m.lock()
	if err != nil {
		return nil, err
	}
	defer unlock()
	if m.Unset() == "" {
		return nil, ErrIsSetUp
	}
	if err := s.check(); err != nil {
		return nil, err
	}
	if err := m.takeDisk(ctx, s.FormatDataDisk); err != nil {
		return nil, err
	}
	k, err := m.kept()
	switch {
	case errors.Is(err, ErrSeed): // they make no sense, and are why somebody is asked; they stay beside the new ones
		m.Say("%v", err)
		err = m.setAside()
	case k != nil && !k.same(&s):
		err = fmt.Errorf("%w: the data disk holds settings as %s; restart to use them", ErrIsSetUp, strings.Join(k.roles(), " and "))
	}
	if err != nil {
		return nil, err
	}
	if err := m.apply(ctx, &s); err != nil {
		return nil, errors.Join(err, m.withdraw())
	}
	if err := m.keep(&s); err != nil {
		return nil, errors.Join(err, m.withdraw())
	}
	if err := m.remember(ctx); err != nil {
		return nil, err
	}
	return s.roles(), os.Remove(filepath.Join(m.Root, unsetPath))
}

// takeDisk mounts the data disk, unless it is. A person may have an empty disk formatted when that of before is gone for good.
func (m *Machine) takeDisk(ctx context.Context, format bool) error {
	if m.mounted() != "" {
		return nil
	}
	if err := m.awaitDisks(ctx); err != nil {
		return err
	}
	id := m.remembered()
	if len(m.dataDisks("")) == 0 {
		id = ""
	}
	return m.mountData(ctx, id, format)
}

// Readdress replaces the network settings of an appliance that is set up; nil is DHCP.
func (m *Machine) Readdress(ctx context.Context, n *Network) error {
	unlock, err := m.lock()
	if err != nil {
		return err
	}
	defer unlock()
	s, err := m.kept()
	if err != nil {
		return err
	}
	if s == nil {
		return ErrNoSettings
	}
	s.Network = n
	if err := s.check(); err != nil {
		return err
	}
	if err := m.keep(s); err != nil {
		return err
	}
	return errors.Join(m.network(n, s.NTP), m.Run(ctx, "networkctl", "reload"))
}

// Start puts new settings into force: the network's, and the services of the roles.
func (m *Machine) Start(ctx context.Context, roles []string) error {
	err := m.Run(ctx, "networkctl", "reload")
	for _, role := range roles {
		err = errors.Join(err, m.Run(ctx, "systemctl", "start", "--no-block", "weir-"+role+".service"))
	}
	return err
}

func (s *Settings) roles() []string { return slices.Sorted(maps.Keys(s.Roles)) }

// lock lets one browser or console at a time change settings.
func (m *Machine) lock() (func(), error) {
	path := filepath.Join(m.Root, lockPath)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("somebody else sets the appliance up at this moment: %w", err), f.Close())
	}
	return func() { _ = f.Close() }, nil
}

// Disk is one that the machine has.
type Disk struct {
	Name   string `json:"name"`
	Reason string `json:"reason,omitempty"` // why it is not taken; "" when it is empty
}

// Disks tells of all disks whether they could be the data disk.
func (m *Machine) Disks() []Disk {
	names, _ := os.ReadDir(filepath.Join(m.Sys, "block"))
	var out []Disk
	for _, n := range names {
		if isDisk(n.Name()) {
			out = append(out, Disk{Name: n.Name(), Reason: m.taken(n.Name())})
		}
	}
	return out
}
