package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/target/shell"
)

// UnlistedPlaces limits the disks of a node whose administrator has not listed the allowed places.
// Such a node writes only
//
//   - in Directories, and in the cluster's standby directory if that is at this node;
//   - to places that its administrator names, or that it has used before;
//   - to new files beside the standby files of the same gateway.
type UnlistedPlaces struct {
	Directories []string // absolute paths; refusals name the last one

	// OwnGateway is the name of the gateway in the node's process, or "". It may choose any place,
	// because both have the same administrator.
	OwnGateway string
}

// namedPlace is a place that the node's administrator has chosen for a group.
type namedPlace struct {
	group ident.GroupID
	place string
}

// NamePlace allows a place for the disks of a group. The permission is kept in memory only, because
// the place has a claim once it has been opened.
func (s *Store) NamePlace(group ident.GroupID, place string) {
	s.named.Store(namedPlace{group, place}, true)
}

// CheckUnlisted returns disk.ErrPlace if Options.Unlisted keeps a gateway from using the place of
// spec. Claims.Check decides whether another gateway has that place.
func (s *Store) CheckUnlisted(spec disk.Spec, gateway string) error {
	limits := s.opt.Unlisted
	if limits == nil || (gateway != "" && gateway == limits.OwnGateway) {
		return nil
	}
	if _, named := s.named.Load(namedPlace{spec.Group, spec.Place}); named || s.usedBefore(spec) {
		return nil
	}

	dirs := slices.Clone(limits.Directories)
	if dir := s.standbyDirectory(); dir != "" {
		dirs = append(dirs, dir)
	}

	standby, err := disk.ParseAllowlist(dirs)
	if err != nil {
		return err
	}
	if standby.Allow(spec) == nil || s.isNewSibling(spec, gateway) {
		return nil
	}

	return fmt.Errorf("%w: %s is outside the standby directory %s of node %s; choose a path there, add the disk at the node itself, or add the place to the node's setting disk_places; %s",
		disk.ErrPlace, spec.Place, dirs[len(dirs)-1], s.raft.Name(),
		shell.Step("for another standby directory, run on the node", "weir cluster defaults --standby DIR"))
}

// usedBefore reports whether this node has kept a disk or a clone at the place of spec. A sidecar
// counts too, because it survives the loss of the node's data directory.
func (s *Store) usedBefore(spec disk.Spec) bool {
	place, _ := identify(spec)
	_, err := os.Stat(s.Claims.path(place))
	return err == nil || (spec.Kind == disk.Raw && disk.WasWritten(spec.Place))
}

// isNewSibling reports whether spec is a file that does not exist yet, in a directory where the
// gateway has a standby file. A machine's new disk thus follows its other disks.
func (s *Store) isNewSibling(spec disk.Spec, gateway string) bool {
	_, err := os.Lstat(spec.Place)
	if spec.Kind != disk.Raw || filepath.Clean(spec.Place) != spec.Place || !errors.Is(err, fs.ErrNotExist) {
		return false
	}

	var siblings []string
	s.raft.Read(func(st *meta.State) {
		for _, d := range st.Disks.All() {
			beside := d.Node == s.raft.Name() && filepath.Dir(d.Place) == filepath.Dir(spec.Place)
			if beside && st.HasOwned(d.Group, gateway) {
				siblings = append(siblings, d.Place)
			}
		}
	})

	// The State also lists disks that this node has refused.
	return slices.ContainsFunc(siblings, disk.WasWritten)
}

// OwnerOf returns the name of a group's gateway. known is false if there is no such group.
func (s *Store) OwnerOf(group ident.GroupID) (gateway string, known bool) {
	s.raft.Read(func(st *meta.State) {
		g, err := st.Group(group)
		gateway, known = g.GatewayName, err == nil
	})
	return gateway, known
}
