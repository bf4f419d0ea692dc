package porttest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"net/url"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/rights"
)

// CA signs the certificates of one test cluster.
type CA struct {
	t       testing.TB
	Cluster ident.ClusterID
	Cert    *x509.Certificate
	key     *ecdsa.PrivateKey
}

// NewCA returns the authority of a new cluster.
func NewCA(t testing.TB) *CA {
	t.Helper()
	ca := &CA{t: t, Cluster: ident.ClusterID{UUID: ident.NewUUID()}}
	ca.key = ca.NewKey()

	ca.Cert = ca.sign(&x509.Certificate{
		SerialNumber:          big.NewInt(1),
		Subject:               pkix.Name{CommonName: "test"},
		NotBefore:             time.Now().Add(-time.Hour),
		NotAfter:              time.Now().Add(time.Hour),
		IsCA:                  true,
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageCertSign,
	}, nil, &ca.key.PublicKey)

	return ca
}

// NewKey returns a new private key.
func (ca *CA) NewKey() *ecdsa.PrivateKey {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		ca.t.Fatal(err)
	}
	return key
}

func (ca *CA) sign(c, parent *x509.Certificate, public *ecdsa.PublicKey) *x509.Certificate {
	if parent == nil {
		parent = c
	}

	der, err := x509.CreateCertificate(rand.Reader, c, parent, public, ca.key)
	if err != nil {
		ca.t.Fatal(err)
	}

	cert, err := x509.ParseCertificate(der)
	if err != nil {
		ca.t.Fatal(err)
	}
	return cert
}

func (ca *CA) serverName() string { return "provider." + ca.Cluster.String() }

// Issue returns what the bearer of a certificate for a role and name connects and serves with.
func (ca *CA) Issue(r, name string) *tls.Config {
	ca.t.Helper()
	key := ca.NewKey()
	cert := ca.leaf(r, name, &key.PublicKey)
	pool := x509.NewCertPool()
	pool.AddCert(ca.Cert)

	return &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{cert.Raw}, PrivateKey: key, Leaf: cert}},
		RootCAs:      pool,
		ClientCAs:    pool,
		ServerName:   ca.serverName(),
		ClientAuth:   tls.RequireAndVerifyClientCert,
	}
}

// leaf issues a certificate for a public key.
func (ca *CA) leaf(r, name string, public *ecdsa.PublicKey) *x509.Certificate {
	c := &x509.Certificate{
		SerialNumber: big.NewInt(2),
		NotBefore:    time.Now().Add(-time.Hour),
		NotAfter:     time.Now().Add(time.Hour),
		URIs:         []*url.URL{{Scheme: "weir", Host: ca.Cluster.String(), Path: "/" + r + "/" + name}},
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}

	if r == rights.Node {
		c.DNSNames = []string{ca.serverName()}
		c.ExtKeyUsage = append(c.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	}

	return ca.sign(c, ca.Cert, public)
}

// Sign implements Authority.
func (ca *CA) Sign(csr []byte, r, name string) ([]byte, error) {
	req, err := x509.ParseCertificateRequest(csr)
	if err != nil {
		return nil, err
	}
	return ca.leaf(r, name, req.PublicKey.(*ecdsa.PublicKey)).Raw, nil
}

// Key implements Authority.
func (ca *CA) Key() ([]byte, error) { return x509.MarshalPKCS8PrivateKey(ca.key) }
