package appliance

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/target/shell"
)

// obstacle is a reason why a gateway cannot be one of a pair. It is an api.ErrConflict with advice.
type obstacle struct{ reason, advice string }

func (o obstacle) Error() string  { return o.reason }
func (o obstacle) Action() string { return o.advice }
func (o obstacle) Unwrap() error  { return api.ErrConflict }

// PairConfigObstacles returns an error, with advice, for each setting with which a gateway cannot
// be one of a pair.
func PairConfigObstacles(role api.Role, cfg config.Config) (found []error) {
	switch role {
	case api.RoleAll:
		return []error{obstacle{"weir up cannot be one of a pair, because a pair needs a provider that outlives either gateway",
			api.Steps(api.Step("run on another machine", "weir provider"), api.Step("and run on this one", "weir gateway"))}}
	case api.RoleProvider:
		return []error{obstacle{"a provider node cannot be one of a pair", "pair two gateways; to protect the provider, add nodes to its cluster"}}
	}

	if cfg.Writes == config.WritesCached {
		found = append(found, obstacle{"the setting writes is cached, and a takeover would lose cached writes",
			"set writes to stable, or omit --writes, and restart the gateway"})
	}

	if rel, err := filepath.Rel(cfg.Data, daemon.CertsDir(cfg)); err != nil || !filepath.IsLocal(rel) || daemon.IsLocal(rel) {
		found = append(found, obstacle{"the certificates in " + cfg.Certs + " would not be mirrored, and both gateways of a pair need them",
			"move that directory to " + filepath.Join(cfg.Data, "certs") + ", remove the setting certs, and restart the gateway"})
	}

	listeners, _ := config.ParseListeners(cfg.NBD) // the check of the configuration reports an error
	for _, l := range listeners {
		if l.Network == "unix" {
			found = append(found, obstacle{"NBD is served at " + l.String() + ", and a Unix socket cannot move to the other gateway",
				"attach its hosts over TCP, remove it from the setting nbd, and restart the gateway"})
		}
	}

	return found
}

// PairObstacles returns an error, with advice, for each setting, volume, clone and file with which
// the running gateway cannot be one of a pair.
func (s *System) PairObstacles() []error {
	if err := s.proc.CheckStarted(); err != nil {
		return []error{err}
	}
	found := PairConfigObstacles(s.proc.Role, s.proc.Config)
	if s.proc.Role != api.RoleGateway {
		return found
	}
	return slices.Concat(found, s.volumeObstacles(), s.cloneObstacles(), s.linkObstacles())
}

func (s *System) volumeObstacles() (found []error) {
	writes := s.shared.File.Get().Writes // not Volume.Cached, which is also set for the rounds of a protected machine
	for _, entry := range s.groups.All() {
		record := entry.Record.Get()
		if len(record.Disks) > 0 {
			found = append(found, obstacle{"group " + entry.Name + " is being restored onto disks outside the data directory",
				"wait until the restore has ended, and then move its volumes to another group with --copy-image"})
		}

		if g := entry.Current().Group; g != nil {
			if g.Path.LocalCopy() != intercept.FullCopy {
				found = append(found, obstacle{"machine " + entry.Name + " has no complete local copy, which a pair needs",
					api.Steps(
						api.Step("repeat the command that protected it, and ask for a full copy", "weir protect vm NAME --local-copy full"),
						api.Step("then wait until this command reports the full copy", "weir protect show "+shell.Word(entry.Name)))})
			}
			continue
		}

		for _, v := range record.Volumes {
			if !v.Gone && writes[v.ID] == config.WritesCached {
				found = append(found, cachedObstacle(v.Name))
			}
		}
	}

	for _, v := range s.groups.Volumes() {
		if writes[v.ID().UUID] == config.WritesCached {
			found = append(found, cachedObstacle(v.Name()))
		}
		if v.Image() != "" {
			found = append(found, obstacle{fmt.Sprintf("volume %s is the adopted image %s, which would not be mirrored", v.Name(), v.Image()),
				api.Steps(
					api.Step("a move to another group copies it into the data directory while it stays attached; to create a group", "weir group create GROUP"),
					api.Step("to move it there", "weir volume move "+shell.Word(v.Name())+" --group GROUP --copy-image"))})
		}
	}

	return found
}

func cachedObstacle(volume string) error {
	return obstacle{"volume " + volume + " has cached writes, which a takeover would lose",
		api.Step("make its writes stable", "weir volume writes "+shell.Word(volume)+" stable")}
}

func (s *System) cloneObstacles() (found []error) {
	for _, spec := range s.clones.Specs() {
		for _, v := range spec.Volumes {
			if v.Place != "" {
				found = append(found, obstacle{fmt.Sprintf("clone %s writes to %s, which would not be mirrored", spec.Name, v.Place),
					api.Step("fill the clone if you need its content, and then delete it", "weir clone delete "+shell.Word(spec.Name))})
			}
		}
	}
	return found
}

// linkObstacles finds the symbolic links in the data directory that volumeObstacles does not
// explain: those of groups that are closed or set aside, and those that an administrator has made.
func (s *System) linkObstacles() (found []error) {
	data, volumes := s.proc.Config.Data, s.groups.Volumes()
	_ = fs.WalkDir(os.DirFS(data), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && daemon.IsLocal(name) {
			return fs.SkipDir
		}
		if err != nil || d.Type() != fs.ModeSymlink || daemon.IsLocal(name) {
			return nil // the mirror reports a directory that it cannot read
		}

		path := filepath.Join(data, name)
		to, _ := os.Readlink(path)
		if !slices.ContainsFunc(volumes, func(v *intercept.Volume) bool { return v.Image() == to }) {
			found = append(found, obstacle{fmt.Sprintf("%s is a symbolic link to %s, which would not be mirrored", path, to),
				"if it belongs to a group that was set aside, move that directory out of the data directory; " +
					"otherwise stop the gateway, and replace the link with a copy or a mount of its target"})
		}

		return nil
	})

	return found
}
