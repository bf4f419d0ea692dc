package frontend

import (
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/access"
	"github.com/weirstor/weir/intercept/ident"
)

// AttachableAt reports whether a node's copy of a volume's access rules admits any host at the
// addresses of a gateway.
func (s *Servers) AttachableAt(group, volume ident.UUID, at api.Addresses) bool {
	return attachable(s.admission.table.Rules(access.Key(group, volume)), at, at.NBDTLS != "off")
}
