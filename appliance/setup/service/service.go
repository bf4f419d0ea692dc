package service

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstor/weir/intercept/durable"
)

// User is the user and the group that run the services.
const User = "weir"

// Role names a service.
type Role string

// The roles. Up is a gateway and a provider node in one process. SecondGateway exists only on a
// host that is both a source host and a standby host, and belongs to the cluster that was set up
// later.
const (
	Up       Role = "up"
	Gateway  Role = "gateway"
	Provider Role = "provider"

	SecondGateway Role = "gateway2"
)

// SourceLink is a symbolic link on a host with two gateways. It leads to the data directory of the
// one that protects the host's own VMs.
const SourceLink = "/var/lib/weir/source"

// SourceGateway returns the gateway to which SourceLink leads, or "".
func SourceGateway() Role {
	if target, _ := os.Readlink(SourceLink); Role(target).IsGateway() {
		return Role(target)
	}
	return ""
}

// IsGateway reports whether the service runs weir gateway.
func (r Role) IsGateway() bool { return r == Gateway || r == SecondGateway }

// Unit returns the name of the systemd unit.
func (r Role) Unit() string { return "weir-" + string(r) + ".service" }

// ConfigFile returns the path of the configuration file, without which the service does not start.
func (r Role) ConfigFile() string { return filepath.Join("/etc/weir", string(r)+".yaml") }

// Data returns the data directory.
func (r Role) Data() string { return filepath.Join("/var/lib/weir", string(r)) }

// Active reports whether the service is running.
func (r Role) Active(ctx context.Context) bool {
	return Run(ctx, "systemctl", "is-active", r.Unit()) == nil
}

// Enabled reports whether the service starts at boot.
func (r Role) Enabled(ctx context.Context) bool {
	return Run(ctx, "systemctl", "is-enabled", r.Unit()) == nil
}

// Configured returns the roles that have a configuration file. Only root and User can see those.
func Configured() []Role {
	return slices.DeleteFunc([]Role{Up, Gateway, SecondGateway, Provider}, func(r Role) bool {
		_, err := os.Stat(r.ConfigFile())
		return err != nil
	})
}

// Manageable reports whether systemd is running and this process may control it.
func Manageable() bool {
	_, err := os.Stat("/run/systemd/system") // sd_booted(3)
	return err == nil && os.Geteuid() == 0
}

// Account is the ID of a user and that of a group.
type Account struct{ UID, GID int }

// LookupUser returns the account of User.
func LookupUser() (Account, error) {
	u, err := user.Lookup(User)
	if err != nil {
		return Account{}, err
	}
	uid, uerr := strconv.Atoi(u.Uid)
	gid, gerr := strconv.Atoi(u.Gid)
	if uerr != nil || gerr != nil {
		return Account{}, fmt.Errorf("user %s has ID %s:%s", User, u.Uid, u.Gid)
	}
	return Account{uid, gid}, nil
}

// Own makes User the owner of a file.
func Own(path string) error {
	a, err := LookupUser()
	if err != nil {
		return err
	}
	return os.Chown(path, a.UID, a.GID)
}

// WriteFile replaces a file of settings atomically and durably.
func WriteFile(path string, mode os.FileMode, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return durable.ReplaceWith(path, mode, func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	})
}

// Run runs a program. If the program fails, the error includes its output.
func Run(ctx context.Context, args ...string) error {
	out, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}
