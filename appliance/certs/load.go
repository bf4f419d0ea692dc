package certs

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/target/shell"
)

// Loaded is an identity together with its certificate, private key and CA certificate.
type Loaded struct {
	Identity Identity
	NotAfter time.Time // expiry at load time; renewals do not update it
	dir      string
	current  atomic.Pointer[tls.Certificate] // replaced on renewal
	config   *tls.Config
	ca       *x509.Certificate
}

// Authority returns the certificate of the authority, DER.
func (l *Loaded) Authority() []byte { return l.ca.Raw }

// Load reads the identity in dir, and checks that the CA certificate in dir signed it and that it
// is valid at now.
func Load(dir string, now time.Time) (*Loaded, error) {
	l, err := Open(dir)
	if err == nil {
		err = l.Valid(now)
	}
	if err != nil {
		return nil, err
	}
	return l, nil
}

// Open is like Load, but accepts a certificate that has expired or is not yet valid.
func Open(dir string) (*Loaded, error) {
	ca, err := readAuthority(filepath.Join(dir, caFile))
	if err != nil {
		return nil, missing(dir, err)
	}

	cert, err := readCert(filepath.Join(dir, certFile))
	if err != nil {
		return nil, missing(dir, err)
	}

	key, err := readKey(filepath.Join(dir, certKeyFile))
	if err != nil {
		return nil, missing(dir, err)
	}
	if !key.PublicKey.Equal(cert.PublicKey) {
		return nil, fmt.Errorf("%s: node.key does not belong to node.crt; %s", dir, replaceAdvice)
	}

	roots := x509.NewCertPool()
	roots.AddCert(ca)
	if err := cert.CheckSignatureFrom(ca); err != nil {
		return nil, fmt.Errorf("%s is not signed by the authority beside it: %w; %s", filepath.Join(dir, certFile), err, replaceAdvice)
	}

	id, err := IdentityOf(cert)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Join(dir, certFile), err)
	}

	l := &Loaded{
		Identity: id,
		dir:      dir,
		NotAfter: cert.NotAfter,
		ca:       ca,
		config: &tls.Config{
			MinVersion:   tls.VersionTLS13,
			Certificates: []tls.Certificate{{Certificate: [][]byte{cert.Raw}, PrivateKey: key, Leaf: cert}},
			RootCAs:      roots,
			ServerName:   ServerName(id.Cluster),
			ClientCAs:    roots,
			ClientAuth:   tls.RequireAndVerifyClientCert,
		},
	}

	l.current.Store(&l.config.Certificates[0])
	return l, nil
}

func missing(dir string, err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("certificates in %s: %w; %s", dir, err,
			shell.Steps(
				shell.Step("for a new cluster, run", "weir cluster init --data DIR --name NAME"),
				shell.Step("to join one, run", "weir cluster join TOKEN --data DIR"),
				shell.Step("or, to issue them on a cluster node, run", issueCommand)))
	}
	if errors.Is(err, os.ErrPermission) {
		return err
	}
	return fmt.Errorf("%w; %s", err, replaceAdvice)
}

const issueCommand = "weir cert issue --ca DIR --out DIR --role ROLE --name NAME"

var replaceAdvice = shell.Step("the stored data is not affected; restore the file from a backup, or replace the certificates "+
	"where the authority's key is, with", issueCommand)

// Valid returns an error with advice if the certificate is not yet valid at now, or if it or the CA
// has expired.
func (l *Loaded) Valid(now time.Time) error {
	cert, file := l.leaf(), certFile
	var advice string
	switch {
	case now.Before(cert.NotBefore):
		advice = "it is not valid yet: set the clock of this computer"
	case now.After(l.ca.NotAfter):
		cert, file, advice = l.ca, caFile, "it has expired: if the clock is right, the cluster needs a new authority"
	case now.After(cert.NotAfter):
		advice = shell.Steps(
			shell.Step("it has expired: if the clock is right, renew it where the authority's key is, with", "weir cert renew DIR --ca DIR"),
			shell.Step("or replace it with", issueCommand))
	default:
		return nil
	}

	return fmt.Errorf("%s: valid from %s to %s, and it is %s; %s", filepath.Join(l.dir, file),
		cert.NotBefore.Format(time.RFC3339), cert.NotAfter.Format(time.RFC3339), now.UTC().Format(time.RFC3339), advice)
}

// TLS returns a configuration for both ends of a connection to the provider port. As a client, it
// accepts only the cluster's provider nodes. As a server, it requires a certificate from the
// cluster's CA. The caller owns the result.
func (l *Loaded) TLS() *tls.Config { return l.config.Clone() }

// At sets the clock against which configurations from later calls of TLS check certificates.
func (l *Loaded) At(now func() time.Time) { l.config.Time = now }

// Info describes a certificate for display.
type Info struct {
	File        string    `json:"file"`
	Identity    string    `json:"identity"`
	NotBefore   time.Time `json:"not_before"`
	NotAfter    time.Time `json:"not_after"`
	Fingerprint string    `json:"sha256"`
	Authority   bool      `json:"authority"`
}

// Show describes the certificate file at path, or all certificates in it if path is a directory.
func Show(path string) ([]Info, error) {
	st, err := os.Stat(path)
	if err != nil {
		return nil, err
	}

	if !st.IsDir() {
		i, err := showFile(path)
		return []Info{i}, err
	}

	files, err := filepath.Glob(filepath.Join(path, "*.crt"))
	if err != nil {
		return nil, err
	}

	var out []Info
	for _, f := range files {
		i, err := showFile(f)
		if err != nil {
			return out, err
		}
		out = append(out, i)
	}

	if out == nil {
		return nil, fmt.Errorf("%s: no certificate in it", path)
	}
	return out, nil
}

func showFile(path string) (Info, error) {
	c, err := readCert(path)
	if err != nil {
		return Info{}, err
	}

	sum := sha256.Sum256(c.Raw)
	i := Info{
		File:        path,
		NotBefore:   c.NotBefore,
		NotAfter:    c.NotAfter,
		Fingerprint: hex.EncodeToString(sum[:]),
		Authority:   c.IsCA,
	}

	if len(c.URIs) == 1 {
		i.Identity = c.URIs[0].String()
	}
	return i, nil
}
