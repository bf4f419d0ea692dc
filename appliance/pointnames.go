package appliance

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

// pointName takes dates and times as date(1) and backup tools write them.
var pointName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._:+-]{0,63}$`)

// checkPointName keeps names apart from end sequences, from volume names with an @, and from the escapes of target names.
func checkPointName(name string) error {
	switch {
	case !pointName.MatchString(name) || strings.Contains(name, nameEscape):
		return fmt.Errorf("%w: point name %q: want a letter or digit, then up to 63 letters, digits, dots, dashes, underscores, plus signs "+
			"and single colons, like before-upgrade or 2026-12-23T19:41", api.ErrInvalid, name)
	case strings.Trim(name, "0123456789") == "":
		return api.Advise(fmt.Errorf("%w: point name %q: digits alone stand for the end of a point", api.ErrInvalid, name),
			"add a letter or a dash, like at-%s", name)
	}
	return nil
}

// NameSnapshot implements admin.PointNames.
func (s *points) NameSnapshot(ctx context.Context, group, point, name string) (api.Snapshot, error) {
	g, err := s.groups.find(group)
	if err != nil {
		return api.Snapshot{}, err
	}
	id := g.path.ID()
	if err := checkPointName(name); name != "" && err != nil {
		return api.Snapshot{}, err
	}
	if name != "" && g.shared.cloned(g.path, name) {
		return api.Snapshot{}, api.Advise(fmt.Errorf("%w: a clone is called %q", api.ErrConflict, name), "take another name")
	}
	release, err := g.claim(name)
	if err != nil {
		return api.Snapshot{}, err
	}
	defer release()
	p, err := findPoint(ctx, s.cluster.calls, id.UUID[:], point)
	if err == nil && name != p.GetName() {
		err = s.alone(ctx, g.name, p)
	}
	if err != nil {
		return api.Snapshot{}, err
	}
	if name != "" && name != p.GetName() {
		if err := g.nameFree(ctx, id, name); err != nil {
			return api.Snapshot{}, err
		}
	}
	if _, err := s.cluster.calls.NamePoint(ctx, &rpc.NamePointRequest{Point: p.GetPoint(), Name: name}); err != nil {
		return api.Snapshot{}, clusterError(err)
	}
	g.event("info", "snapshot.named", fmt.Sprintf("point at %d is called %q, before %q", p.GetPoint().GetEnd(), name, p.GetName()))
	end, err := byEnd(ctx, s.cluster.calls, p.GetPoint())
	if err != nil {
		return api.Snapshot{}, err
	}
	return s.Snapshot(ctx, group, end)
}
