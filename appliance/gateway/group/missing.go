package group

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/target/shell"
)

// A group consists of a record and a directory. If only one of them exists, the other was lost or
// is not mounted. The group then fails, because creating the missing part would serve empty volumes
// under the old names.

// ErrNoDirectory means that a group has volumes according to its record, but its directory is
// missing or empty.
var ErrNoDirectory = errors.New("the group's data is missing")

// startEmptyName is the file with which an operator gives up the content of a group whose directory
// is lost.
const startEmptyName = "start-empty"

// createPath creates the write path of a group that has no checkpoint, unless the group has lost
// its volumes.
func (g *Home) createPath() (*intercept.Group, error) {
	dir := g.Dir()
	marker := filepath.Join(dir, startEmptyName)
	confirmed, err := daemon.Exists(marker)
	if err != nil {
		return nil, err
	}

	var volumes []string
	for _, v := range g.Record.Get().Volumes {
		if !v.Gone {
			volumes = append(volumes, v.Name)
		}
	}

	if len(volumes) > 0 && !confirmed {
		return nil, api.WithAdvice(fmt.Errorf("%w: %s does not exist, so these volumes are not served: %s", ErrNoDirectory,
			filepath.Join(dir, checkpoint.FileName), strings.Join(volumes, ", ")),
			api.Step("mount or put back the directory and restart the gateway; or fetch the volumes from the provider with",
				"weir group restore "+shell.Word(g.Name)),
			fmt.Sprintf("to start with empty volumes instead, create the file %s and restart", marker))
	}

	if err := g.Shared.MakeDir(filepath.Dir(dir)); err != nil {
		return nil, err
	}

	path, err := intercept.Create(dir, g.PathOptions())
	if err == nil && confirmed {
		_ = g.Proc.Files.Remove(marker) // it has no effect while there is a checkpoint
	}
	return path, err
}

// AddUnrecordedLocked adds a failed entry for each directory that holds a group for which the set
// has no entry.
func (s *Set) AddUnrecordedLocked(shared *Shared) error {
	dirs, err := os.ReadDir(filepath.Dir(shared.GroupDir(api.DefaultGroup)))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("directories of the groups: %w", err)
	}

	for _, d := range dirs {
		name := d.Name()
		if config.CheckGroupName(name) != nil || s.Named(name) != nil {
			continue
		}
		if _, err := os.Stat(filepath.Join(shared.GroupDir(name), checkpoint.FileName)); err != nil {
			continue
		}

		entry := NewEntry(shared, name, shared.Proc.Started)
		err := fmt.Errorf("%s holds a group, but its record %s is missing (if the directory is only a copy, move it elsewhere)",
			entry.Home.Dir(), entry.Home.RecordPath())
		entry.Unreadable = true
		entry.Record.Refuse(err)
		entry.SetFailed(err)
		s.AddLocked(entry)
	}

	return nil
}
