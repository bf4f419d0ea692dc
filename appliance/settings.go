package appliance

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
)

// checkedFile is an empty file in a data folder that has once started without an ineffective setting. Such settings are refused
// from then on, as they are for a new folder. A folder of a version that ignored them starts with warnings instead: an upgrade must
// not leave hosts without their disks.
const checkedFile = "settings.checked"

// vetSettings refuses ineffective settings, or returns them as warnings.
func vetSettings(role api.Role, cfg *config.Config) (warnings []string, err error) {
	command := string(role)
	if role == api.RoleAll {
		command = "up"
	}
	found := cfg.Ineffective(command)
	if found == nil {
		return nil, nil
	}
	has := func(name string) bool {
		there, _ := exists(filepath.Join(cfg.Data, name)) // a folder that can not be read does not start anyway
		return there
	}
	if has(checkedFile) || !has("gateway.json") && !has("provider") {
		return nil, fmt.Errorf("%w: %w", api.ErrInvalid, found)
	}
	return strings.Split(found.Error(), "\n"), nil
}

// noteSettings tells the warnings of vetSettings, or marks the folder as one that has none.
func (s *System) noteSettings(warnings []string) {
	for _, w := range warnings {
		s.event("warning", "settings.ineffective", w)
	}
	if len(warnings) == 0 {
		_ = os.WriteFile(filepath.Join(s.cfg.Data, checkedFile), nil, 0o600) // a full disk must not stop the start; the next one tries again
	}
}

// advertised is the address that a node tells others; "" for the one that it listens at. It is never a wildcard.
func advertised(cfg config.Config) string {
	told := cmp.Or(cfg.Advertise, cfg.Listen)
	if !config.Wildcard(told) {
		return cfg.Advertise
	}
	_, port, _ := net.SplitHostPort(told)
	return net.JoinHostPort(machineAddress(), port)
}

// advertisedPortals are the configured iSCSI portals without wildcards.
func advertisedPortals(cfg config.Config) string {
	return strings.Join(slices.DeleteFunc(strings.Split(cfg.ISCSIPortals, ","), config.Wildcard), ",")
}

// explainStart adds to an error of the start the line that it comes from, and advice for files of another user.
func explainStart(cfg config.Config, err error) error {
	var file *fs.PathError
	if errors.Is(err, fs.ErrPermission) && errors.As(err, &file) && strings.HasPrefix(file.Path, filepath.Clean(cfg.Data)+"/") {
		return api.Advise(err, "give the data folder to the user that runs Weir: chown -R %d:%d %s", os.Geteuid(), os.Getegid(), cfg.Data)
	}
	return cfg.Blame(err)
}

// machineAddress is the first IPv4 address of this machine that others may reach.
func machineAddress() string {
	all, _ := net.InterfaceAddrs()
	for _, a := range all {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() && n.IP.To4() != nil {
			return n.IP.String()
		}
	}
	return "127.0.0.1"
}

// shownName is the name for people. That of weir up may differ from the one in its certificate, by which the cluster knows it.
func (s *process) shownName() string { return cmp.Or(s.cfg.Name, s.certName) }
