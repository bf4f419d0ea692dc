package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/intercept/ident"
)

const (
	caFile      = "ca.crt"
	caKeyFile   = "ca.key"
	certFile    = "node.crt"
	certKeyFile = "node.key"

	authorityYears = 10
	leafDays       = 2 * 365
	clockSkew      = time.Hour // certificates are backdated by this much
)

// Authority signs the certificates of one cluster. Safe for concurrent use.
type Authority struct {
	Cluster ident.ClusterID
	cert    *x509.Certificate
	key     *ecdsa.PrivateKey
}

// NewAuthority creates the certificate authority (CA) of a new cluster in dir, which must not
// already contain one.
func NewAuthority(dir string, now time.Time) (*Authority, error) {
	return NewAuthorityOf(ident.ClusterID{UUID: ident.NewUUID()}, dir, now)
}

// NewAuthorityOf creates a CA for the given cluster, for example to replace a lost one.
// Certificates from an earlier CA are not valid under it.
func NewAuthorityOf(cluster ident.ClusterID, dir string, now time.Time) (*Authority, error) {
	cert, key, err := makeAuthority(clusterSubject+cluster.String(), []*url.URL{{Scheme: "weir", Host: cluster.String()}}, now)
	if err != nil {
		return nil, err
	}
	if err := writeAuthority(dir, key, cert); err != nil {
		return nil, err
	}
	return &Authority{cluster, cert, key}, nil
}

// makeAuthority creates a self-signed CA certificate and its key.
func makeAuthority(name string, uris []*url.URL, now time.Time) (*x509.Certificate, *ecdsa.PrivateKey, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("key of the authority: %w", err)
	}

	tmpl := &x509.Certificate{
		Subject:               pkix.Name{CommonName: name},
		URIs:                  uris,
		NotBefore:             now.Add(-clockSkew),
		NotAfter:              now.AddDate(authorityYears, 0, 0),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLenZero:        true,
	}

	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, key.Public(), key)
	if err != nil {
		return nil, nil, fmt.Errorf("certificate of the authority: %w", err)
	}

	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, nil, fmt.Errorf("certificate of the authority: %w", err)
	}
	return cert, key, nil
}

// OpenAuthority reads what NewAuthority wrote.
func OpenAuthority(dir string) (*Authority, error) {
	cert, err := readAuthority(filepath.Join(dir, caFile))
	if err != nil && !errors.As(err, new(*os.PathError)) {
		err = fmt.Errorf("%w; the stored data is not affected. Restore the file from a backup, or copy it from any node or gateway of the cluster", err)
	}
	if err != nil {
		return nil, err
	}

	key, err := readKey(filepath.Join(dir, caKeyFile))
	if err == nil && !key.PublicKey.Equal(cert.PublicKey) {
		err = fmt.Errorf("%s does not belong to %s", filepath.Join(dir, caKeyFile), caFile)
	}

	if err != nil && !errors.As(err, new(*os.PathError)) {
		err = fmt.Errorf("%w; the stored data is not affected. Restore the file from a backup of the configuration. Or move it away: "+
			"the existing certificates then keep working until they expire, but this machine cannot issue or renew any", err)
	}

	if err != nil {
		return nil, err
	}

	cluster, err := clusterOf(cert)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Join(dir, caFile), err)
	}
	return &Authority{cluster, cert, key}, nil
}

// clusterOf reads the cluster from an authority's certificate.
func clusterOf(ca *x509.Certificate) (ident.ClusterID, error) {
	for _, u := range ca.URIs {
		if u.Scheme == "weir" {
			id, err := ident.ParseUUID(u.Host)
			return ident.ClusterID{UUID: id}, err
		}
	}
	return ident.ClusterID{}, fmt.Errorf("%w: authority without weir://CLUSTER", ErrIdentity)
}

// Issue creates a key and a certificate for role and name in dir, which must not already contain
// them.
func (a *Authority) Issue(dir string, role Role, name string, now time.Time) (Identity, error) {
	id := Identity{a.Cluster, role, name}
	if err := id.valid(); err != nil {
		return id, err
	}

	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return id, fmt.Errorf("key of %s: %w", id, err)
	}

	der, err := x509.CreateCertificate(rand.Reader, leafTemplate(id, now), a.cert, key.Public(), a.key)
	if err != nil {
		return id, fmt.Errorf("certificate of %s: %w", id, err)
	}

	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return id, fmt.Errorf("certificate of %s: %w", id, err)
	}
	return id, writeIdentity(dir, key, cert, a.cert)
}

// Sign issues a DER certificate for the public key in the PKCS #10 request csr. It ignores the
// names and extensions that csr requests. It is safe for concurrent use.
func (a *Authority) Sign(csr []byte, role, name string) ([]byte, error) {
	id := Identity{a.Cluster, Role(role), name}
	if err := id.valid(); err != nil {
		return nil, err
	}

	r, err := x509.ParseCertificateRequest(csr)
	if err == nil {
		err = r.CheckSignature()
	}
	if err != nil {
		return nil, fmt.Errorf("request for a certificate of %s: %w", id, err)
	}

	der, err := x509.CreateCertificate(rand.Reader, leafTemplate(id, time.Now()), a.cert, r.PublicKey, a.key)
	if err != nil {
		return nil, fmt.Errorf("certificate of %s: %w", id, err)
	}
	return der, nil
}

// Key returns the authority's private key, PKCS #8.
func (a *Authority) Key() ([]byte, error) { return x509.MarshalPKCS8PrivateKey(a.key) }

func leafTemplate(id Identity, now time.Time) *x509.Certificate {
	t := &x509.Certificate{
		Subject:     pkix.Name{CommonName: string(id.Role) + " " + id.Name},
		URIs:        []*url.URL{id.URI()},
		NotBefore:   now.Add(-clockSkew),
		NotAfter:    now.AddDate(0, 0, leafDays),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}

	if id.Role == Node {
		t.DNSNames = []string{ServerName(id.Cluster)}
		t.ExtKeyUsage = append(t.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	}

	return t
}
