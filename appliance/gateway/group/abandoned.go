package group

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// FindAbandoned returns the cluster's group of a VM that this gateway may take over for a restore.
// The VM must be at its home site, and no other gateway that is online may protect it.
func (s *Set) FindAbandoned(ctx context.Context, name string) (*rpc.GroupStatus, error) {
	c, err := s.Cluster.Up()
	if err != nil {
		return nil, err
	}

	st, err := c.Refresh(ctx)
	if err != nil {
		return nil, err
	}

	g := describe.FindMachine(st.GetGroups(), name)
	m, holder := g.GetMachine(), g.GetGatewayName()
	missing := fmt.Errorf("%w: group %q", api.ErrNotFound, name)
	switch {
	case m.GetKind() != api.SourceVM || m.GetIdentity() == "":
		return nil, missing
	case describe.Away(g):
		return nil, api.Advise(missing, "%s", api.Step("the machine has moved to the standby site; to see where it runs, run on a provider node", "weir machine show "+shell.Word(name)))
	case holder != s.Proc.CertName && !describe.GatewayIsDown(st, holder) && m.SightingBy(holder).GetState() == rpc.SightingProtected:
		return nil, api.Advise(missing, "%s", api.Step("gateway "+holder+" still protects the machine, so run the command there. If that host has just failed, "+
			"try again in a minute. To restore the machine on this host instead, first shut its VM down, and run on "+holder, "weir protect stop "+shell.Word(g.GetName())))
	}

	return g, nil
}

// RestorableID is like ID, and at a gateway also accepts the machines of FindAbandoned.
func (s *Set) RestorableID(ctx context.Context, name string) (ident.GroupID, string, error) {
	id, known, notOpen := s.ID(ctx, name)
	if notOpen == nil || !s.Proc.HasGateway() || s.Up() != nil || s.Cluster.Outage() != nil {
		return id, known, notOpen
	}

	switch g, err := s.FindAbandoned(ctx, name); {
	case err == nil:
		id, err = rpc.ToGroup(g.GetGroup())
		return id, g.GetName(), err
	case errors.Is(err, api.ErrNotFound) && errors.Is(notOpen, api.ErrNotFound):
		return id, known, err
	}

	return id, known, notOpen
}
