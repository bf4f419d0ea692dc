package volumes

import (
	"context"
	"crypto/rand"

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
	// The rules are stored first, so that no crash leaves the volume open. Without their volume, they have no effect.
	spec.ID = ident.NewVolumeID()
	if _, err := g.Shared.Access.Set(ctx, spec.ID.UUID, in.Name, rules); err != nil {
		return nil, "", apierr.Wrap(err)
	}
	v, err := g.Path.CreateVolume(spec)
	return v, secret, apierr.FromVolume(err)
}
