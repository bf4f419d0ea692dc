package appliance

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/target/shell"
)

// warnAboutSettings logs each setting that does not have its intended effect. Such settings do not
// stop the start, so that one configuration file can serve all roles and an upgrade never leaves
// hosts without their volumes.
func warnAboutSettings(s *daemon.Process) {
	command := string(s.Role)
	if s.Role == api.RoleAll {
		command = "up"
	}
	if found := s.Config.Ineffective(command); found != nil {
		for warning := range strings.SplitSeq(found.Error(), "\n") {
			s.Event("warning", "settings.ineffective", warning)
		}
	}
	s.Config.Replicas = max(s.Config.Replicas, 0) // the warning promises the default
}

// explainStart adds to a start error the configuration line that caused it, or advice if files
// belong to another user.
func explainStart(cfg config.Config, err error) error {
	var file *fs.PathError
	if errors.Is(err, fs.ErrPermission) && errors.As(err, &file) && strings.HasPrefix(file.Path, filepath.Clean(cfg.Data)+"/") {
		return api.WithAdvice(err, api.Step("give the data directory to the user that runs Weir",
			fmt.Sprintf("chown -R %d:%d %s", os.Geteuid(), os.Getegid(), shell.Word(cfg.Data))))
	}
	return cfg.LocateError(err)
}
