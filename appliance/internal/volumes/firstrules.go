package volumes

import (
	"context"
	"crypto/rand"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/access"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/group"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
)

// secretLength is the longest CHAP secret that Windows accepts. A generated one has 80 random bits.
const secretLength = 16

// storeFirstRules stores the access rules of a volume that is about to be created, so that no crash
// leaves it open. Without their volume, the rules have no effect. It sets the ID in spec, and
// returns the generated CHAP secret, if any. wanted may be nil.
func storeFirstRules(ctx context.Context, g *group.Group, spec *intercept.VolumeSpec, wanted *api.VolumeAccess) (secret string, _ error) {
	if wanted == nil {
		return "", nil
	}

	rules := access.Rules{RequireAuth: wanted.CHAP}
	for _, host := range wanted.Hosts {
		rules.Hosts = append(rules.Hosts, access.Entry(host))
	}

	if wanted.CHAP {
		secret = rand.Text()[:secretLength]
		rules.Users = []access.User{{Name: spec.Name, Secret: access.Secret(secret)}}
	}

	spec.ID = ident.NewVolumeID()
	if _, err := g.Shared.Access.Set(ctx, spec.ID.UUID, spec.Name, rules); err != nil {
		return "", apierr.Wrap(err)
	}
	return secret, nil
}

// accessOfImport returns the rules that an import asks for, or nil.
func accessOfImport(in api.VolumeImport) *api.VolumeAccess {
	wanted := &api.VolumeAccess{CHAP: in.CHAP}
	for entry := range strings.FieldsSeq(in.Hosts) {
		name, readOnly := strings.CutSuffix(entry, ",ro")
		wanted.Hosts = append(wanted.Hosts, api.AccessEntry{Name: name, ReadOnly: readOnly})
	}
	if !wanted.CHAP && len(wanted.Hosts) == 0 {
		return nil
	}
	return wanted
}
