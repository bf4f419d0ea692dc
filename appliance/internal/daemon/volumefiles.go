package daemon

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/target/shell"
)

// CheckNoVolume refuses a file or device that is a volume of a gateway whose data directory lies
// beside this daemon's, as those of all packaged services do. A gateway locks its volumes only
// while it runs, but its group's directory always has the volume's file, or a link to it.
func (s *Process) CheckNoVolume(path string) error {
	place, err := os.Stat(path)
	if err != nil {
		return nil // there is nothing to overwrite, or opening the place reports the error
	}
	data, err := filepath.Abs(s.Config.Data)
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}

	parent := filepath.Dir(data)
	bases, _ := fs.Glob(os.DirFS(parent), "*/groups/*/*.raw") // the pattern is valid
	for _, base := range bases {
		names := strings.Split(base, "/")
		gateway, group := filepath.Join(parent, names[0]), names[2]
		if config.CheckGroupName(group) != nil { // the directory was set aside
			continue
		}

		if volume, err := os.Stat(filepath.Join(parent, base)); err == nil && os.SameFile(volume, place) {
			dir := filepath.Join(gateway, "groups", group)
			return fmt.Errorf("%s is itself a volume of group %s at the gateway in %s, and was left unchanged. Name another file. %s",
				path, group, gateway, shell.Step("Only if that gateway is gone for good, run on the node", shell.Join("mv", dir, dir+".branch-gone")))
		}
	}
	return nil
}
