package workflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
)

// FailoverLister lists the failover state of a cluster's groups.
type FailoverLister interface {
	Failovers(ctx context.Context) ([]api.Failover, error)
}

// FinishedFailover returns the failover of a group whose machine can start.
func FinishedFailover(ctx context.Context, d FailoverLister, name string) (api.Failover, error) {
	list, err := d.Failovers(ctx)
	if err != nil {
		return api.Failover{}, err
	}

	for _, f := range list {
		switch {
		case f.Name != name && f.ID != name && f.Machine != name:
		case f.Error != "":
			return api.Failover{}, errors.New(f.Error)
		case f.State == api.FailoverDone:
			return f, nil
		}
	}

	return api.Failover{}, api.Advise(fmt.Errorf("%w: this node has not failed %q over", api.ErrNotFound, name), "weir failover lists the groups")
}

// CloneLister lists the clones that a daemon serves.
type CloneLister interface {
	Clones(ctx context.Context) ([]api.Clone, error)
}

// serveAdvice says how to make a daemon serve its clones over NBD.
const serveAdvice = "restart the node with the setting serve_nbd (--serve-nbd HOST:PORT), or a gateway with nbd; the clone is kept"

// CloneDestination returns the volumes of a clone in the form of a migration's destination.
func CloneDestination(ctx context.Context, d CloneLister, name string) (m api.Migration, err error) {
	list, err := d.Clones(ctx)
	for _, c := range list {
		if c.Name != name {
			continue
		}

		m.Clone = &api.MigrationClone{Filled: c.Filled}

		for _, v := range c.Volumes {
			if v.Attach.NBD == "" && (!c.Filled || v.Place == "") {
				return m, api.Advise(fmt.Errorf("%w: clone %s has no NBD address, so no machine can use it", api.ErrConflict, name), "%s", cmp.Or(c.Error, serveAdvice))
			}
			m.Clone.Volumes = append(m.Clone.Volumes, api.MigrationCloneVolume{
				Volume: v.Volume,
				Place:  v.Place,
				Attach: v.Attach,
			})
		}

		return m, nil
	}

	return m, errors.Join(err, fmt.Errorf("%w: clone %q", api.ErrNotFound, name))
}

// Cloner creates and deletes clones.
type Cloner interface {
	CreateClone(ctx context.Context, in api.CloneCreate) (api.Clone, error)
	DeleteClone(ctx context.Context, name string, force bool) error
}

// CloneMoment serves one clone for each group of a moment that has volumes. Of in, it uses Point,
// which is the moment's name, Writable, and Name, to which it appends each group's name. If one
// clone fails, it deletes those that it has created.
func CloneMoment(ctx context.Context, d Cloner, m api.Moment, in api.CloneCreate) (created []api.Clone, err error) {
	for _, p := range m.Points {
		if len(p.Volumes) == 0 {
			continue
		}

		one := api.CloneCreate{Group: p.GroupID, Point: in.Point, Writable: in.Writable}
		if in.Name != "" {
			one.Name = in.Name + "-" + p.Group
		}

		clone, err := d.CreateClone(ctx, one)
		if err != nil {
			for _, x := range created {
				deleteErr := d.DeleteClone(context.WithoutCancel(ctx), x.Name, false)
				err = errors.Join(err, deleteErr)
			}
			return nil, err
		}

		created = append(created, clone)
	}

	return created, nil
}
