package firstboot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/setup/service"
)

const (
	// unsetPath is a file that exists while the appliance is unconfigured, and contains the reason.
	unsetPath = "run/weir/unset"
	lockPath  = "run/weir/lock"
)

// WelcomeUnit is the service that serves the set-up form, and that confirms later boot settings.
const WelcomeUnit = "weir-welcome.service"

// ErrIsSetUp means that the appliance is already configured.
var ErrIsSetUp = errors.New("the appliance is already set up")

// SetupOrAsk calls Setup. If that fails, for example because the settings are missing or invalid or
// there is no data disk, it enables DHCP, so that the appliance can be configured from a browser or
// the console. It then returns no roles, and an error only for a failure that interactive setup
// cannot fix.
func (m *Machine) SetupOrAsk(ctx context.Context) ([]string, error) {
	roles, err := m.Setup(ctx)
	if err == nil || ctx.Err() != nil {
		return roles, err
	}

	hasMedia := len(m.labelled(noCloudLabels...)) > 0 || len(m.dataDisks("")) > 0
	isNew := !hasMedia && m.savedDataDiskID() == ""
	if isNew || errors.Is(err, ErrNoSettings) {
		m.Say("%v", err)
	} else {
		m.setLastError(err)
	}

	network := m.networkSettings()
	m.awaitCards(ctx, network)
	removeErr := m.removeRoleConfigs()
	reasonErr := m.writeRunFile(unsetPath, []byte(err.Error()))
	networkErr := m.writeNetwork(network)
	asks := errors.Join(removeErr, reasonErr, networkErr)
	if errors.Is(err, ErrNoSettings) || errors.Is(err, ErrNoDisk) || errors.Is(err, ErrSettings) {
		return nil, asks
	}
	return nil, errors.Join(err, asks)
}

// UnconfiguredReason returns the reason why the appliance is unconfigured, or "" if it is
// configured.
func (m *Machine) UnconfiguredReason() string {
	b, _ := os.ReadFile(filepath.Join(m.Root, unsetPath))
	return string(b)
}

// Configure applies s to an unconfigured appliance, as Setup does with boot settings. The caller
// must start the returned roles. Configure can be repeated after a failure or an interruption at
// any step, because it saves the settings only after it has applied them.
func (m *Machine) Configure(ctx context.Context, s Settings) ([]string, error) {
	unlock, err := m.lock()
	if err != nil {
		return nil, err
	}
	defer unlock()

	if m.UnconfiguredReason() == "" {
		return nil, ErrIsSetUp
	}
	if err := cmp.Or(s.check(), m.checkRoles(&s)); err != nil {
		return nil, err
	}
	if err := m.takeDisk(ctx, s.FormatDataDisk); err != nil {
		return nil, err
	}

	k, err := m.savedSettings()
	switch {
	case errors.Is(err, ErrSettings): // the saved settings are invalid; keep them under another name
		m.Say("%v", err)
		err = m.setAside()
	case k != nil && !k.same(&s):
		err = fmt.Errorf("%w: the data disk holds settings as %s; restart to use them", ErrIsSetUp, strings.Join(k.roles(), " and "))
	}

	if err != nil {
		return nil, err
	}
	if err := m.apply(ctx, &s); err != nil {
		return nil, errors.Join(err, m.removeRoleConfigs())
	}
	if err := m.saveSettings(&s); err != nil {
		return nil, errors.Join(err, m.removeRoleConfigs())
	}
	if err := m.saveDataDiskID(ctx); err != nil {
		return nil, err
	}
	return s.roles(), m.markConfigured()
}

// takeDisk mounts the data disk if it is not mounted yet. If no data disk is attached, it ignores
// the remembered one, so that the user can replace a lost disk by formatting an empty one.
func (m *Machine) takeDisk(ctx context.Context, format bool) error {
	if m.mounted() != "" {
		return nil
	}
	if err := m.awaitDisks(ctx); err != nil {
		return err
	}
	id := m.savedDataDiskID()
	if len(m.dataDisks("")) == 0 {
		id = ""
	}
	return m.mountData(ctx, id, format)
}

// Reopen stops the roles and serves the set-up form again. The saved settings stay, so a restart
// returns to them.
func (m *Machine) Reopen(ctx context.Context) error {
	unlock, err := m.lock()
	if err != nil {
		return err
	}
	defer unlock()
	if err := m.writeRunFile(unsetPath, []byte("the set-up is being repeated; a restart returns to the previous settings")); err != nil {
		return err
	}
	if err := m.stopRoles(ctx, Roles...); err != nil {
		return err
	}
	if err := m.removeRoleConfigs(); err != nil {
		return err
	}

	return m.Run(ctx, "systemctl", "restart", "--no-block", WelcomeUnit)
}

// markConfigured ends a set-up whose settings are saved.
func (m *Machine) markConfigured() error {
	m.setLastError(nil)
	return errors.Join(os.RemoveAll(filepath.Join(m.Root, earlyCardsPath)), os.RemoveAll(filepath.Join(m.Root, invitationPath)),
		os.Remove(filepath.Join(m.Root, unsetPath)))
}

// Start reloads the network configuration and starts the services of the roles.
func (m *Machine) Start(ctx context.Context, roles []string) error {
	err := m.Run(ctx, "networkctl", "reload")
	for _, role := range roles {
		startErr := m.Run(ctx, "systemctl", "start", "--no-block", service.Role(role).Unit())
		err = errors.Join(err, startErr)
	}
	return err
}

// lock prevents concurrent changes of the settings from the browser and the console, and returns
// the unlock function.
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
		return nil, errors.Join(fmt.Errorf("%w: someone else is changing the settings of the appliance: %w", api.ErrConflict, err), f.Close())
	}
	return func() { _ = f.Close() }, nil
}
