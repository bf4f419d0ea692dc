package certs

import (
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/target/textfile"
)

func writeAuthority(dir string, key *ecdsa.PrivateKey, cert *x509.Certificate) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := writeKey(filepath.Join(dir, caKeyFile), key); err != nil {
		return err
	}
	return writeCert(filepath.Join(dir, caFile), cert)
}

func writeIdentity(dir string, key *ecdsa.PrivateKey, cert, ca *x509.Certificate) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := writeKey(filepath.Join(dir, certKeyFile), key); err != nil {
		return err
	}
	if err := writeCert(filepath.Join(dir, certFile), cert); err != nil {
		return err
	}
	return ignoreSameCA(writeCert(filepath.Join(dir, caFile), ca), dir, ca)
}

func writeKey(path string, key *ecdsa.PrivateKey) error {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	return writePEM(path, "PRIVATE KEY", der, durable.OwnerOnly)
}

func writeCert(path string, c *x509.Certificate) error {
	return writePEM(path, "CERTIFICATE", c.Raw, durable.ForAll)
}

// writePEM creates a PEM file. It never replaces a file, because an overwritten key cannot be
// recovered.
func writePEM(path, kind string, der []byte, mode os.FileMode) error {
	return durable.Create(path, mode, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

// replaceCert replaces a certificate with one that all users may read.
func replaceCert(path string, der []byte) error {
	return durable.ReplaceWith(path, durable.ForAll, func(w io.Writer) error {
		_, err := w.Write(certPEM(der))
		return err
	})
}

func certPEM(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

func readPEM(path, kind string) ([]byte, error) {
	b, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(b)
	if block == nil || block.Type != kind {
		return nil, fmt.Errorf("%s: no %s in it", path, kind)
	}
	return block.Bytes, nil
}

func readCert(path string) (*x509.Certificate, error) {
	der, err := readPEM(path, "CERTIFICATE")
	if err != nil {
		return nil, err
	}
	c, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return c, nil
}

// readAuthority reads a CA certificate, and checks its own signature if Weir has created it. TLS
// does not check the signature of a root, so damage to its name or dates would only show as
// handshakes that fail.
func readAuthority(path string) (*x509.Certificate, error) {
	c, err := readCert(path)
	if err != nil || !namesWeir(c) {
		return c, err
	}
	if err := c.CheckSignatureFrom(c); err != nil {
		return nil, fmt.Errorf("%s is damaged: %w", path, err)
	}
	return c, nil
}

// namesWeir reports whether the subject or the issuer of c is one that Weir generates. Damage to
// one leaves the other.
func namesWeir(c *x509.Certificate) bool {
	return slices.ContainsFunc([]string{c.Subject.CommonName, c.Issuer.CommonName}, func(name string) bool {
		return strings.HasPrefix(name, clusterSubject) || name == nbdSubject || name == webSubject
	})
}

// The common names of generated certificates.
const (
	clusterSubject = "Weir cluster " // followed by the cluster's ID
	nbdSubject     = "Weir NBD server"
	webSubject     = "Weir admin"
)

func readKey(path string) (*ecdsa.PrivateKey, error) {
	der, err := readPEM(path, "PRIVATE KEY")
	if err != nil {
		return nil, err
	}

	k, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	key, ok := k.(*ecdsa.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("%s: key is a %T, want ECDSA", path, k)
	}
	return key, nil
}
