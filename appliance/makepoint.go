package appliance

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/gate"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// makePoint names what seal seals, and returns when it is committed.
func (g *group) makePoint(ctx context.Context, name string, seal func(context.Context, string) (ident.Seq, error)) (api.Snapshot, error) {
	release, err := g.preparePoint(ctx, name)
	if err != nil {
		return api.Snapshot{}, err
	}
	end, err := seal(ctx, name)
	return g.awaitPoint(ctx, name, end, err, release)
}

// preparePoint claims a name, if a point can be made with it.
func (g *group) preparePoint(ctx context.Context, name string) (release func(), err error) {
	if err := checkPointName(name); err != nil {
		return nil, err
	}
	if g.shared.cloned(g.path, name) {
		return nil, api.Advise(fmt.Errorf("%w: a clone is called %q", api.ErrConflict, name), "take another name")
	}
	if release, err = g.claim(name); err != nil {
		return nil, err
	}
	if err := cmp.Or(g.nameFree(ctx, g.path.ID(), name), g.complete(g.path.Volumes()...)); err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// awaitPoint takes the end and the error of a seal, and returns when its point is committed. It sees to release.
func (g *group) awaitPoint(ctx context.Context, name string, end ident.Seq, err error, release func()) (api.Snapshot, error) {
	defer func() { release() }()
	id := g.path.ID()
	if errors.Is(err, intercept.ErrBusy) {
		return api.Snapshot{}, gate.Op{Kind: gate.UnfinishedRevert}.Refusal(g.name)
	}
	if err != nil && end == 0 {
		return api.Snapshot{}, fmt.Errorf("sealing: %w", err)
	}
	var p *rpc.PointInfo
	if err == nil {
		_, err = g.committed(ctx, end, func(api.Progress) {})
	}
	if err == nil {
		p, err = findPoint(ctx, g.cluster.calls, id.UUID[:], name)
	}
	if err != nil { // it is sealed: that nobody waits any more does not end it
		g.late.follow(g, name, end, release)
		release = func() {}
		return api.Snapshot{}, api.Advise(err, "weir events says whether point %s is made all the same", name)
	}
	g.event("info", "snapshot.created", fmt.Sprintf("point %s at %d was made", name, p.GetPoint().GetEnd()))
	return describeSnapshot(g.name, p, false), nil
}

// claim keeps others from making a point of the same name until release is called: the cluster knows a name only when
// its point is committed.
func (g *group) claim(name string) (release func(), err error) {
	g.making.Lock()
	defer g.making.Unlock()
	if g.making.names[name] {
		return nil, api.Advise(fmt.Errorf("%w: point %q is being made", api.ErrConflict, name), "take another name, or wait for it")
	}
	if g.making.names == nil {
		g.making.names = make(map[string]bool)
	}
	g.making.names[name] = true
	return func() {
		g.making.Lock()
		defer g.making.Unlock()
		delete(g.making.names, name)
	}, nil
}

func (g *group) nameFree(ctx context.Context, id ident.GroupID, name string) error {
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	switch _, err := findPoint(ctx, g.cluster.calls, id.UUID[:], name); {
	case errors.Is(err, api.ErrNotFound): // or the first term of the group has not begun yet
		return nil
	case err != nil:
		return fmt.Errorf("%w; point %s is not made", err, name)
	}
	return api.Advise(fmt.Errorf("%w: point %q exists", api.ErrConflict, name), "take another name, or delete it first")
}
