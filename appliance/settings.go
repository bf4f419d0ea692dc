package appliance

import (
	"cmp"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
)

// warnAboutSettings logs each setting that does not have its intended effect. Such settings do not stop the start, so that one
// configuration file can serve all roles and an upgrade never leaves hosts without their volumes.
func warnAboutSettings(s *process) {
	command := string(s.role)
	if s.role == api.RoleAll {
		command = "up"
	}
	if found := s.cfg.Ineffective(command); found != nil {
		for warning := range strings.SplitSeq(found.Error(), "\n") {
			s.event("warning", "settings.ineffective", warning)
		}
	}
	s.cfg.Replicas = max(s.cfg.Replicas, 0) // the warning promises the default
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
