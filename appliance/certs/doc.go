// Package certs creates and loads the certificates with which the parts of Weir authenticate each
// other. A cluster has one certificate authority (CA), and each provider node, gateway and operator
// has one certificate.
//
// An identity is a URI in the certificate: weir://CLUSTER/node/NAME, weir://CLUSTER/gateway/NAME or
// weir://CLUSTER/operator/NAME, where CLUSTER is the cluster's UUID. Only node certificates also
// carry the DNS name that ServerName returns. Ordinary TLS verification of that name therefore
// proves that the peer is a provider node of this cluster, at any address, and a stolen gateway
// certificate cannot be used to impersonate a provider.
//
// A directory holds one identity: ca.crt, node.crt and node.key. The CA's directory holds ca.crt
// and ca.key, and is needed only to issue certificates. Keys are ECDSA P-256 in PKCS #8, and key
// files have mode 0600.
package certs
