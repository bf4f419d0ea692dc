package port

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/rights"
)

// backdated is how far a certificate's NotBefore precedes its time of issue, to allow for slow
// clocks.
const backdated = time.Hour

// Identity is the identity in a certificate.
type Identity struct {
	Cluster string
	Role    string // rights.Node, rights.Gateway or rights.Operator
	Name    string
	Key     meta.Key
	Issuer  meta.KeyHash // as the certificate claims; trustworthy only in our own certificate
}

// Owner formats id as the owner of a pin: ROLE/NAME.
func Owner(id Identity) string { return id.Role + "/" + id.Name }

// IdentityOf returns the identity in a certificate.
func IdentityOf(cert *x509.Certificate) (Identity, error) {
	for _, u := range cert.URIs {
		r, name, ok := strings.Cut(strings.TrimPrefix(u.Path, "/"), "/")
		if u.Scheme == "weir" && ok && name != "" {
			return Identity{
				Cluster: u.Host,
				Role:    r,
				Name:    name,
				Key:     KeyIn(cert, meta.Subject{Role: r, Name: name}),
				Issuer:  sha256.Sum256(cert.AuthorityKeyId),
			}, nil
		}
	}

	return Identity{}, errors.New("certificate has no weir://CLUSTER/ROLE/NAME")
}

func peerIdentity(state tls.ConnectionState) (Identity, error) {
	if len(state.PeerCertificates) == 0 {
		return Identity{}, errors.New("peer has no certificate")
	}
	return IdentityOf(state.PeerCertificates[0])
}

// OwnIdentity returns the identity in conf's certificate, after checking that it is the node called
// name.
func OwnIdentity(conf *tls.Config, name string) (Identity, error) {
	if conf == nil || len(conf.Certificates) == 0 || conf.ClientCAs == nil || conf.RootCAs == nil || conf.ServerName == "" {
		return Identity{}, fmt.Errorf("%w: TLS lacks a certificate, a CA or the nodes' common name", ErrOptions)
	}

	leaf := conf.Certificates[0].Leaf
	if leaf == nil {
		var err error
		if leaf, err = x509.ParseCertificate(conf.Certificates[0].Certificate[0]); err != nil {
			return Identity{}, fmt.Errorf("own certificate: %w", err)
		}
	}

	id, err := IdentityOf(leaf)
	if err != nil {
		return Identity{}, fmt.Errorf("own certificate: %w", err)
	}
	if id.Role != rights.Node || id.Name != name {
		return Identity{}, fmt.Errorf("%w: certificate is of %s %s, this is node %s", ErrOptions, id.Role, id.Name, name)
	}
	return id, nil
}

// KeyIn returns the roster key of a certificate whose subject is b.
func KeyIn(cert *x509.Certificate, b meta.Subject) meta.Key {
	return meta.Key{
		Hash:    sha256.Sum256(cert.RawSubjectPublicKeyInfo),
		Subject: b,
		Issued:  cert.NotBefore.Add(backdated).Unix(),
	}
}

// ErrOptions means that a node's startup options are inconsistent.
var ErrOptions = errors.New("node options")
