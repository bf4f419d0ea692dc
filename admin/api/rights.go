package api

import "time"

// Certificate is a certificate that the cluster has seen or issued. A renewed certificate counts as
// the same one.
type Certificate struct {
	Name   string    `json:"name"`
	Role   string    `json:"role" enum:"node,gateway,operator"`
	Key    string    `json:"key_sha256" doc:"fingerprint of its public key"`
	Issued time.Time `json:"issued"`
	State  string    `json:"state" enum:"accepted,removed,revoked" doc:"removed: of a node that may join again for an hour"`
	Since  time.Time `json:"since,omitzero" doc:"when it was removed or revoked"`
}

// CertificateList is a list of certificates.
type CertificateList struct {
	Items  []Certificate `json:"items"`
	Closed bool          `json:"closed" doc:"a node has left with the authority's key: new certificates count only when they come by a token, or are issued on a cluster node"`
}

// Revocation is the request to revoke the certificates of a name.
type Revocation struct {
	Name string `json:"name"`
	Role string `json:"role,omitempty" doc:"node, gateway or operator; needed if the cluster does not know the name, or knows it in several roles"`
}

// Grant is the request to let a gateway read and take over another gateway's group.
type Grant struct {
	Group    string `json:"group" doc:"GATEWAY/NAME or UUID"`
	Gateway  string `json:"gateway"`
	Withdraw bool   `json:"withdraw,omitempty" doc:"take that right away, also from a gateway that has had the group"`
}

// Granted lists the gateways that may read and take over a group.
type Granted struct {
	Group    string   `json:"group"`
	Gateways []string `json:"gateways" doc:"the gateway that owns the group comes first"`
}
