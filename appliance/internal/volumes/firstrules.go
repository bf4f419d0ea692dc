package volumes

import (
	"context"
	"crypto/rand"
	"errors"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/access"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/group"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
)

// secretLength is the longest CHAP secret that Windows accepts. A generated one has 80 random bits.
const secretLength = 16

// createWithRules creates a volume that no host can attach before its access rules apply. It returns the generated CHAP secret, if any.
func createWithRules(ctx context.Context, g *group.Group, in api.VolumeCreate) (_ *intercept.Volume, secret string, _ error) {
	spec := intercept.VolumeSpec{Name: in.Name, Size: in.Size, BlockSize: in.BlockSize, Adopt: in.Adopt}
	if in.Access == nil {
		v, err := g.Path.CreateVolume(spec)
		return v, "", apierr.FromVolume(err)
	}
	rules := access.Rules{RequireAuth: in.Access.CHAP}
	for _, host := range in.Access.Hosts {
		rules.Hosts = append(rules.Hosts, access.Entry(host))
	}
	if in.Access.CHAP {
		secret = rand.Text()[:secretLength]
		rules.Users = []access.User{{Name: in.Name, Secret: access.Secret(secret)}}
	}
	if err := rules.Validate(); err != nil {
		return nil, "", apierr.Wrap(err)
	}
	spec.ID = ident.NewVolumeID()
	table := g.Shared.Access
	table.Withhold(spec.ID.UUID, true) // until Set
	v, err := g.Path.CreateVolume(spec)
	if err != nil {
		table.Withhold(spec.ID.UUID, false)
		return nil, "", apierr.FromVolume(err)
	}
	if _, err := table.Set(context.WithoutCancel(ctx), spec.ID.UUID, in.Name, rules); err != nil {
		return nil, "", errors.Join(apierr.Wrap(err), g.Path.DeleteVolume(in.Name))
	}
	return v, secret, nil
}
