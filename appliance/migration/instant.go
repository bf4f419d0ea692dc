package migration

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/migration/migrate"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
)

const fillPoll = 200 * time.Millisecond

// checkInstant returns the destination of an instant cutover, after checking that each volume has a
// destination path and that the node can serve it.
func (x *migration) checkInstant(ctx context.Context, in api.MigrationStart) (*migrate.Clone, error) {
	if err := x.g.CheckReplicating(); err != nil {
		return nil, err
	}

	volumes := x.g.Path.Volumes()
	left := maps.Clone(in.Places)
	for _, v := range volumes {
		if in.Places[v.Name()] == "" {
			return nil, api.Advise(fmt.Errorf("%w: volume %s has no destination path", api.ErrInvalid, v.Name()),
				"give the path of its new disk: --place %s=/path/to/disk.img", shell.Word(v.Name()))
		}
		delete(left, v.Name())
	}

	switch {
	case len(volumes) == 0:
		return nil, fmt.Errorf("%w: the group has no volume", api.ErrConflict)
	case len(left) > 0:
		return nil, fmt.Errorf("%w: a path is given for volume %q, which does not exist", api.ErrInvalid, slices.Sorted(maps.Keys(left))[0])
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()

	c, err := x.clones().ServeClone(ctx, &rpc.ServeCloneRequest{Node: in.Node, Places: in.Places, Check: true})
	if err != nil {
		return nil, apierr.FromCluster(err)
	}
	if err := x.g.AccessSender.Prepare(ctx, c.GetNode()); err != nil {
		return nil, err
	}
	return &migrate.Clone{Node: c.GetNode(), Places: in.Places}, nil
}

func (x *migration) clones() rpc.ClonesClient { return rpc.NewClonesClient(x.g.Cluster.Conn) }

// Serve implements migrate.System.
func (c *cutover) Serve(ctx context.Context, to *migrate.Clone, point string) error {
	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()

	p, err := c.pointOf(ctx, point)
	if err != nil {
		return err
	}

	served, err := Of(c.g).clones().ServeClone(ctx, &rpc.ServeCloneRequest{
		Node:   to.Node,
		Point:  rpc.FromPoint(p),
		Name:   to.Name,
		Places: to.Places,
	})
	if err != nil {
		return apierr.FromCluster(err)
	}

	to.NBD, to.ISCSI = make(map[string]string), make(map[string]string)
	for _, v := range served.GetVolumes() {
		to.NBD[v.GetName()], to.ISCSI[v.GetName()] = v.GetNbd(), v.GetIscsi()
	}

	return nil
}

// Unserve implements migrate.System.
func (c *cutover) Unserve(to *migrate.Clone) error { return Of(c.g).unserve(to) }

func (x *migration) unserve(to *migrate.Clone) error {
	ctx, cancel := context.WithTimeout(context.Background(), cluster.CallTimeout)
	defer cancel()
	_, err := x.clones().DeleteClone(ctx, &rpc.FindCloneRequest{Node: to.Node, Name: to.Name})
	if errors.Is(err, rpc.ErrUnknown) {
		return nil
	}
	return apierr.FromCluster(err)
}

// WithdrawClone deletes the clone of an instant cutover before an operator takes the group back,
// because otherwise both sides would be writable. It fails if the clone is in use. If the node does
// not answer, it only publishes an event.
func (x *migration) WithdrawClone(ctx context.Context) error {
	m := x.current()
	if m == nil || m.Clone == nil || m.Clone.NBD == nil || m.State == migrate.Aborted {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()

	_, err := x.clones().DeleteClone(ctx, &rpc.FindCloneRequest{Node: m.Clone.Node, Name: m.Clone.Name})
	switch {
	case err == nil:
		x.g.Event("warning", "migration.withdrawn", fmt.Sprintf("node %s no longer serves %s: group %s was taken back", m.Clone.Node, m.Clone.Name, x.g.Name))
	case errors.Is(err, rpc.ErrUnknown):
	case errors.Is(err, rpc.ErrInUse):
		return api.WithAdvice(fmt.Errorf("%w: the destination of the cutover is in use: %w", api.ErrConflict, err),
			api.Step(fmt.Sprintf("shut down the machine there; then, to discard what it wrote, run on %s", m.Clone.Node),
				"weir clone delete "+shell.Word(m.Clone.Name)+" --force"))
	default:
		cause := fmt.Sprintf("node %s may still serve %s for writing: it did not answer when group %s was taken back: %v",
			m.Clone.Node, m.Clone.Name, x.g.Name, apierr.FromCluster(err))
		x.g.Event("error", "migration.withdrawn", api.Step(cause+"; delete it there", "weir clone delete "+shell.Word(m.Clone.Name)))
	}

	return nil
}

// Fill implements migrate.System. The node continues filling after ctx ends.
func (c *cutover) Fill(ctx context.Context, to *migrate.Clone) error {
	calls, q := Of(c.g).clones(), &rpc.FindCloneRequest{Node: to.Node, Name: to.Name}
	ask := calls.FillClone
	for {
		st, err := ask(ctx, q)
		if err != nil {
			return apierr.FromCluster(err)
		}

		ask = calls.FindClone
		c.report(api.Progress{What: "filling", Done: st.GetDone(), Total: st.GetTotal(), Unit: "bytes"})

		switch {
		case st.GetFilled():
			return nil
		case !st.GetFilling():
			return fmt.Errorf("%w: node %s stopped filling: %s", api.ErrUnavailable, to.Node, st.GetError())
		}

		if backoff.Sleep(ctx, fillPoll) != nil {
			return fmt.Errorf("%w: node %s continues to fill the disks: %w", api.ErrUnavailable, to.Node, ctx.Err())
		}
	}
}

// verifiedPoint waits until the provider has verified a point's state hash, and returns the point.
func (c *cutover) verifiedPoint(ctx context.Context, id ident.GroupID, point string) (*rpc.PointInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()
	for {
		p, err := cluster.FindPoint(ctx, c.g.Cluster.Calls, id.UUID[:], cluster.NewestAt(point))
		if err != nil || p.GetVerified() {
			return p, err
		}
		if backoff.Sleep(ctx, cluster.IngestPoll) != nil {
			return nil, fmt.Errorf("%w: the provider has not verified point %s", api.ErrUnavailable, point)
		}
	}
}

// describeClone describes the destination of an instant cutover, including its progress if its node
// answers.
func (x *migration) describeClone(ctx context.Context, to *migrate.Clone) *api.MigrationClone {
	out := &api.MigrationClone{Name: to.Name, Node: to.Node}
	for _, name := range slices.Sorted(maps.Keys(to.Places)) {
		out.Volumes = append(out.Volumes, api.MigrationCloneVolume{
			Volume: name,
			Place:  to.Places[name],
			Attach: api.Attach{NBD: to.NBD[name], ISCSI: to.ISCSI[name]},
		})
	}

	if to.NBD == nil {
		return out
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()

	st, err := x.clones().FindClone(ctx, &rpc.FindCloneRequest{Node: to.Node, Name: to.Name})
	if err != nil {
		out.Error = apierr.FromCluster(err).Error()
		return out
	}

	out.Filled, out.Done, out.Total, out.Error = st.GetFilled(), st.GetDone(), st.GetTotal(), st.GetError()
	return out
}
