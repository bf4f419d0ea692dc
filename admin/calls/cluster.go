package calls

import (
	"net/http"

	"github.com/weirstor/weir/admin/api"
)

// The provider cluster, its members and their rights.
var (
	GetCluster = declare[None, api.Cluster]("getCluster", "GET /cluster", Spec{
		Summary: "The provider cluster",
	})

	RemoveNode = declare[RemoveNodeIn, api.Cluster]("removeNode", "DELETE /cluster/nodes/{node}", Spec{
		Summary: "Remove a provider from the cluster",
		Role:    Admin,
		State:   noState,
	})

	ReplaceNode = declare[ReplaceNodeIn, api.Placement]("replaceNode", "POST /cluster/nodes/{node}/replace", Spec{
		Summary: "Remove an unreachable node; other nodes take over its groups",
		Role:    Admin,
	})

	TransferLead = declare[TransferLeadIn, api.Cluster]("transferLead", "POST /cluster/transfer", Spec{
		Summary: "Make another node the leader",
		Role:    Admin,
	})

	GetPlacement = declare[None, api.Placement]("getPlacement", "GET /cluster/placement", Spec{
		Summary: "The groups whose replicas are not yet on their assigned nodes",
	})

	GetAutopilot = declare[None, api.Autopilot]("getAutopilot", "GET /cluster/autopilot", Spec{
		Summary: "Whether unreachable nodes are removed automatically",
	})

	SetAutopilot = declare[With[api.Autopilot], api.Autopilot]("setAutopilot", "PUT /cluster/autopilot", Spec{
		Summary: "Set whether unreachable nodes are removed automatically",
		Role:    Admin,
		State:   whole(GetAutopilot),
		keeps:   keeping(GetAutopilot, func(in *With[api.Autopilot], now api.Autopilot, _ []byte) { in.Body = now }),
	})

	CreateJoinToken = declare[With[api.JoinTokenCreate], api.JoinToken]("createJoinToken", "POST /cluster/tokens", Spec{
		Summary: "Create a single-use token that admits a node or gateway to the cluster",
		Role:    Admin,
		Status:  http.StatusCreated,
	})

	ListJoinTokens = declare[None, api.JoinTokenList]("listJoinTokens", "GET /cluster/tokens", Spec{
		Summary: "The join tokens, without their secrets",
		Role:    Admin,
	})

	RevokeJoinToken = declare[OfToken, None]("revokeJoinToken", "DELETE /cluster/tokens/{token}", Spec{
		Summary: "Revoke a token",
		Role:    Admin,
		State:   noState,
	})

	ListCertificates = declare[None, api.CertificateList]("listCertificates", "GET /cluster/certificates", Spec{
		Summary: "The certificates that are registered in the cluster",
		Role:    Admin,
	})

	RevokeCertificates = declare[With[api.Revocation], api.CertificateList]("revokeCertificates", "POST /cluster/revoke", Spec{
		Summary: "Revoke the certificates of a machine permanently; a node is removed first",
		Role:    Admin,
	})

	ListSites = declare[None, api.SiteList]("listSites", "GET /cluster/sites", Spec{
		Summary: "List the sites with their gateways and nodes",
		Role:    Admin,
	})

	ChangeSite = declare[With[api.SiteChange], api.SiteList]("changeSite", "POST /cluster/sites", Spec{
		Summary: "Add gateways and nodes to a site, or remove them; the gateways of a site may take over each other's VMs",
		Role:    Admin,
	})

	GrantGroup = declare[With[api.Grant], api.Granted]("grantGroup", "POST /cluster/grant", Spec{
		Summary: "Grant or revoke a gateway's right to read and take over another gateway's group",
		Role:    Admin,
	})
)

// RemoveNodeIn is the input of RemoveNode.
type RemoveNodeIn struct {
	Node  string `path:"node"`
	Force bool   `query:"force" doc:"remove the node even if too few other nodes have its data"`
}

// ReplaceNodeIn is the input of ReplaceNode.
type ReplaceNodeIn struct {
	Node  string `path:"node"`
	Force bool   `query:"force" doc:"remove the node even if it is online, or too few other nodes have its data"`
}

// TransferLeadIn is the input of TransferLead.
type TransferLeadIn struct {
	Node string `query:"node" doc:"name of the node; any voter that is up to date when absent"`
}

// OfToken names a token.
type OfToken struct {
	Token string `path:"token"`
}
