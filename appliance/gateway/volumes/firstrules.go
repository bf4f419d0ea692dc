package volumes

import (
	"context"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/access"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/shell"
)

// storeFirstRules stores the access rules of a volume that is about to be created. Without their
// volume, the rules have no effect. It sets the ID in spec, and returns the generated CHAP secret, if
// any. wanted may be nil.
func storeFirstRules(ctx context.Context, g *group.Group, spec *intercept.VolumeSpec, wanted *api.VolumeAccess) (secret string, _ error) {
	if wanted == nil || (!wanted.CHAP && len(wanted.Hosts) == 0) {
		// Where other computers reach only NBD, a secret would admit none of them.
		overISCSI := api.Addresses{ISCSIListeners: g.Proc.Addresses().ISCSIListeners}
		if len(overISCSI.OpenToOthers()) == 0 {
			return "", nil
		}
		wanted = &api.VolumeAccess{CHAP: true}
	}

	// A volume with only a secret stays hidden from the discovery of strangers, as it is without rules.
	rules := access.Rules{RequireAuth: wanted.CHAP && len(wanted.Hosts) > 0}
	for _, host := range wanted.Hosts {
		rules.Hosts = append(rules.Hosts, access.Entry(host))
	}

	if wanted.CHAP {
		secret = api.NewCHAPSecret()
		rules.Users = []access.User{{Name: spec.Name, Secret: access.Secret(secret)}}
	}

	spec.ID = ident.NewVolumeID()
	if _, err := g.Shared.Access.Set(ctx, spec.ID.UUID, spec.Name, rules); err != nil {
		return "", apierr.Wrap(err)
	}
	return secret, nil
}

// accessOfImport returns the rules that an import asks for.
func accessOfImport(in api.VolumeImport) *api.VolumeAccess {
	wanted := &api.VolumeAccess{CHAP: in.CHAP}
	for entry := range strings.FieldsSeq(in.Hosts) {
		name, readOnly := strings.CutSuffix(entry, ",ro")
		wanted.Hosts = append(wanted.Hosts, api.AccessEntry{Name: name, ReadOnly: readOnly})
	}
	return wanted
}

// closedNote says how to admit a host to a new volume that has no rules, if the gateway listens on
// the network.
func closedNote(g *group.Group, v *intercept.Volume) []string {
	if rules := g.Shared.Access.Rules(v.ID().UUID); !rules.Empty() || len(g.Proc.Addresses().OpenToOthers()) == 0 {
		return nil
	}
	return []string{api.Step("the volume is closed to other computers; to admit a host, run",
		"weir volume access set "+shell.Word(v.Name())+" --host ADDRESS")}
}
