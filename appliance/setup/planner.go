package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/machine/selinux"
	"github.com/weirstor/weir/appliance/setup/service"
)

const (
	libvirtGroup = "libvirt"

	// libvirt includes these files in the profile of every VM, which it loads again when a backup
	// begins.
	appArmorProfile = "/etc/apparmor.d/abstractions/libvirt-qemu"
	appArmorLocal   = "/etc/apparmor.d/local/abstractions/libvirt-qemu"
	appArmorDropIn  = "/etc/apparmor.d/abstractions/libvirt-qemu.d/weir"
)

// planner compares the computer with the wanted state, and collects the changes.
type planner struct {
	Options
	user, qemu    service.Account
	node, gateway *settings
	otherGateway  *settings    // of the role that is not being set up; it need not exist
	sockets       []string     // patterns of the sockets that QEMU must be able to use
	sourceGateway service.Role // set only for a host with both roles
	volumesOnly   bool         // libvirt is not installed
	leavesOwnNode bool         // the gateway of a standby host gets a standby host of its own
	rejoins       bool         // the revoked gateway of a source host becomes that of a standby host
	oldDisks      []string     // see oldDisks; only for a standby host
	changes       []Change
}

func newPlanner(ctx context.Context, o Options, role hostRole) (*planner, error) {
	if !service.Manageable() {
		return nil, fmt.Errorf("%w: the set-up must run as root, on a computer with systemd", api.ErrInvalid)
	}

	account, err := service.LookupUser()
	if err != nil {
		return nil, api.Advise(fmt.Errorf("%w: %w", api.ErrInvalid, err), "install Weir's Debian package first")
	}

	if slices.Contains(service.Configured(), service.Up) {
		return nil, api.Advise(fmt.Errorf("%w: this computer is configured for %s", api.ErrConflict, service.Up.Unit()),
			"if that service is no longer needed, stop it, and remove %s", service.Up.ConfigFile())
	}

	p := &planner{Options: o, user: account}
	if err := p.inspectLibvirt(ctx); err != nil {
		return nil, err
	}
	if p.node, err = loadSettings(service.Provider); err != nil {
		return nil, err
	}
	if err := p.loadGateways(ctx, role); err != nil {
		return nil, err
	}
	if err := cmp.Or(checkAddress(o.Address), checkConsoleHost(o.Console)); err != nil {
		return nil, err
	}

	p.Name, err = chooseName(o.Name, cmp.Or(p.node.identity, p.gateway.identity, p.otherGateway.identity))
	return p, err
}

// inspectLibvirt refuses a libvirt that is installed but does not work, because the host would
// otherwise be left unprepared for its VMs.
func (p *planner) inspectLibvirt(ctx context.Context) (err error) {
	if !HasLibvirt() {
		p.volumesOnly = true
		return nil
	}
	p.qemu, err = qemuAccount(ctx)
	_, missing := exec.LookPath("qemu-nbd")
	if err = cmp.Or(err, missing); err != nil {
		return api.Advise(fmt.Errorf("%w: %w", api.ErrUnavailable, err),
			"install the packages libvirt-daemon-system, qemu-system-x86 and qemu-utils, and check that libvirt is running")
	}
	return nil
}

func (p *planner) add(apply func(context.Context) error, format string, args ...any) {
	p.changes = append(p.changes, Change{fmt.Sprintf(format, args...), apply})
}

// libvirtAccess changes the user database, because polkit ignores the groups of a process.
func (p *planner) libvirtAccess() {
	if p.volumesOnly {
		return
	}

	u, uerr := user.Lookup(service.User)
	g, gerr := user.LookupGroup(libvirtGroup)
	if uerr == nil && gerr == nil {
		if groups, _ := u.GroupIds(); slices.Contains(groups, g.Gid) {
			return
		}
	}

	p.node.stale, p.gateway.stale = true, true
	p.add(func(ctx context.Context) error {
		return service.Run(ctx, "/usr/sbin/usermod", "-aG", libvirtGroup, service.User)
	},
		"Add the user %s to the group %s, which can control this whole computer.", service.User, libvirtGroup)
}

func (p *planner) directory(dir string, owner service.Account, mode os.FileMode, purpose string) {
	verb := "Set the owner and mode of"
	switch current, currentMode, err := ownerOf(dir); {
	case err != nil:
		verb = "Create"
		p.node.stale = p.node.stale || owner.UID == p.user.UID // its sandbox mounts the directory at the start
	case current == owner && currentMode == os.ModeDir|mode:
		return
	}
	p.add(func(context.Context) error {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
		if err := os.Chown(dir, owner.UID, owner.GID); err != nil {
			return err
		}

		return os.Chmod(dir, mode)
	}, "%s %s, for %s.", verb, dir, purpose)
}

func dropInOf(r service.Role) string { return "/etc/systemd/system/" + r.Unit() + ".d/50-setup.conf" }

// overridePermissions are the lines of a drop-in that let a service use the files and devices of
// other users.
var overridePermissions = []string{"CapabilityBoundingSet=CAP_DAC_OVERRIDE", "AmbientCapabilities=CAP_DAC_OVERRIDE"}

// allowAllDisks lets the gateway use the images of VMs, and the disks that it adopts.
func (p *planner) allowAllDisks() {
	lines := []string{"ProtectSystem=full", "ProtectHome=no", "# Before systemd 252, ProtectClock denies access to block devices.", "ProtectClock=no"}
	p.dropIn(p.gateway, "lets the gateway read and write all disks and images", slices.Concat(overridePermissions, lines))
}

// dropIn widens the sandbox of a service. It also makes the service stop before libvirt, so that it
// can end its backup jobs.
func (p *planner) dropIn(s *settings, purpose string, lines []string) {
	path := dropInOf(s.role)
	text := "# weir setup replaces this file. Use systemctl edit for your own settings.\n[Unit]\nAfter=libvirtd.service virtqemud.service remote-fs.target\n\n" +
		"[Service]\n" + strings.Join(lines, "\n") + "\n"
	if current, _ := os.ReadFile(path); string(current) == text {
		return
	}
	s.stale = true
	p.add(func(context.Context) error { return service.WriteFile(path, 0o644, []byte(text)) }, "Write %s, which %s.", path, purpose)
}

// save validates the changed settings, and plans to write them.
func (p *planner) save(s *settings) error {
	path := s.role.ConfigFile()
	if len(s.changed) > 0 {
		text, err := s.encode()
		if err != nil {
			return fmt.Errorf("%w: %s: %w", api.ErrInvalid, path, err)
		}
		s.stale = true
		p.add(func(context.Context) error {
			if err := service.WriteFile(path, 0o600, text); err != nil {
				return err
			}
			return service.Own(path)
		},
			"Set in %s: %s.", path, strings.Join(s.changed, "; "))
	} else if owner, mode, err := ownerOf(path); err == nil && owner.UID != p.user.UID && mode.Perm() == 0o600 {
		p.add(func(context.Context) error { return service.Own(path) }, "Give %s to the user %s.", path, service.User)
	}

	return nil
}

// allowSockets lets a confined QEMU use the sockets. It adds the rules of AppArmor even if that is
// turned off, because it may be turned on later.
func (p *planner) allowSockets() error {
	if p.volumesOnly {
		return nil
	}
	if selinux.Enabled() {
		return p.labelSockets()
	}

	profile, err := os.ReadFile(appArmorProfile)
	if err != nil {
		return nil
	}

	path := rulesFile(string(profile))
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}

	if wanted := withRules(string(text), p.sockets); wanted != string(text) {
		p.add(func(context.Context) error { return service.WriteFile(path, 0o644, []byte(wanted)) },
			"Allow QEMU to use %s, in %s.", strings.Join(p.sockets, " and "), path)
	}

	return nil
}

// rulesFile returns the file for additions to libvirt's profile. Debian 13 has deprecated the local
// file in favour of a directory.
func rulesFile(profile string) string {
	if strings.Contains(profile, "include if exists <abstractions/libvirt-qemu.d>") {
		return appArmorDropIn
	}
	return appArmorLocal
}

// withRules appends the missing rules to an AppArmor profile. The package's postrm recognizes them
// by their comment.
func withRules(profile string, sockets []string) string {
	for _, socket := range sockets {
		rule := fmt.Sprintf("%q rw, # weir setup", resolveLinks(socket))
		if slices.Contains(strings.Split(profile, "\n"), rule) {
			continue
		}
		if profile != "" && !strings.HasSuffix(profile, "\n") {
			profile += "\n"
		}
		profile += rule + "\n"
	}
	return profile
}

// start enables a service, and starts it unless it is running with its current settings.
func (p *planner) start(ctx context.Context, s *settings) error {
	unit, verb := s.role.Unit(), "Restart"
	if !s.role.Enabled(ctx) {
		p.add(func(ctx context.Context) error { return service.Run(ctx, "systemctl", "enable", "--no-reload", unit) }, "Enable %s, so that it starts at boot.", unit)
	}

	if !s.role.Active(ctx) {
		verb = "Start"
		if err := checkPorts(s); err != nil {
			return err
		}
	} else if !s.stale && !changedSinceStart(s.role) {
		return nil
	} else if !p.ReplaceStandby { // which announces the pause
		if err := checkNoClients(ctx, s.role); err != nil {
			return err
		}
	}

	p.add(func(ctx context.Context) error {
		err := service.Run(ctx, "systemctl", "daemon-reload")
		if err == nil {
			err = service.Run(ctx, "systemctl", "restart", unit)
		}
		if err != nil {
			return api.Advise(err, "%s", api.Step("to see why the service has not started", "journalctl -e -u "+unit))
		}
		return nil
	}, "%s %s.", verb, unit)

	return nil
}

// changedSinceStart notices the files of a set-up that was interrupted before its restart. A daemon
// writes its token at each start.
func changedSinceStart(r service.Role) bool {
	started, err := os.Stat(filepath.Join(r.Data(), "run", "token"))
	return err == nil && slices.ContainsFunc([]string{r.ConfigFile(), dropInOf(r)}, func(path string) bool {
		file, err := os.Stat(path)
		return err == nil && file.ModTime().After(started.ModTime())
	})
}

// checkNoClients refuses a restart that would take the disks from running machines.
func checkNoClients(ctx context.Context, r service.Role) error {
	daemon, err := client.New(client.Options{Data: r.Data()})
	if err != nil {
		return nil // it has no admin port
	}
	defer daemon.Close()
	if sessions, _ := daemon.Sessions(ctx); len(sessions) > 0 {
		return api.Advise(fmt.Errorf("%w: %s needs a restart, but clients are attached to its volumes or clones; nothing was changed", api.ErrConflict, r.Unit()),
			"%s", api.Step("when they can be interrupted, stop the service, and repeat the command", "systemctl stop "+r.Unit()))
	}
	return nil
}

func checkPorts(s *settings) error {
	addresses := []string{s.Admin}
	if s.role == service.Provider {
		addresses = append(addresses, s.Listen)
	}

	for _, address := range addresses {
		if address == config.Off {
			continue
		}
		l, err := net.Listen("tcp", address)
		if err != nil {
			return api.Advise(fmt.Errorf("%w: %s could not start: %w; nothing was changed", api.ErrConflict, s.role.Unit(), err), "stop the program that uses this port")
		}
		l.Close()
	}

	return nil
}
