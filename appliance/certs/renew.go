package certs

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"time"
)

// Renew returns a DER certificate for the key and identity of old. It expires two years from now,
// or with the CA if that is earlier. It keeps the NotBefore of old, for two reasons: a certificate
// renewed under a fast clock stays valid once the clock is corrected, and a revocation by time of
// issue still applies.
func (a *Authority) Renew(old *x509.Certificate, now time.Time) ([]byte, error) {
	if err := old.CheckSignatureFrom(a.cert); err != nil {
		return nil, fmt.Errorf("the certificate is not of this authority: %w", err)
	}

	id, err := IdentityOf(old)
	if err != nil {
		return nil, err
	}

	t := leafTemplate(id, now)
	t.NotBefore = old.NotBefore
	if t.NotAfter.After(a.cert.NotAfter) {
		t.NotAfter = a.cert.NotAfter
	}
	if t.NotAfter.Before(old.NotAfter) {
		t.NotAfter = old.NotAfter
	}
	return x509.CreateCertificate(rand.Reader, t, a.cert, old.PublicKey, a.key)
}

// RenewIn durably renews the certificate in dir and describes the new one. It does not need the
// certificate's private key.
func (a *Authority) RenewIn(dir string, now time.Time) (Info, error) {
	path := filepath.Join(dir, certFile)
	old, err := readCert(path)
	if err != nil {
		return Info{}, err
	}

	der, err := a.Renew(old, now)
	if err == nil {
		err = replaceCert(path, der)
	}
	if err != nil {
		return Info{}, fmt.Errorf("%s: %w", path, err)
	}
	return showFile(path)
}

// FollowRenewals makes configurations from later calls of TLS present the newest certificate that a
// Renewer has obtained.
func (l *Loaded) FollowRenewals() {
	l.config.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return l.current.Load(), nil }
	l.config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return l.current.Load(), nil }
}

func (l *Loaded) leaf() *x509.Certificate { return l.current.Load().Leaf }

// use presents cert in all future handshakes. It fails unless cert is a renewal of the current
// certificate.
func (l *Loaded) use(cert *x509.Certificate) error {
	old := l.current.Load()
	id, err := IdentityOf(cert)
	switch {
	case err != nil:
		return err
	case id != l.Identity || string(cert.RawSubjectPublicKeyInfo) != string(old.Leaf.RawSubjectPublicKeyInfo):
		return errors.New("the new certificate is for another name or key")
	case !cert.NotAfter.After(old.Leaf.NotAfter):
		return fmt.Errorf("the new certificate expires no later than the old one; check the clocks, and the authority, which expires on %s", l.ca.NotAfter.Format(time.DateOnly))
	}

	if err := cert.CheckSignatureFrom(l.ca); err != nil {
		return err
	}

	l.current.Store(&tls.Certificate{Certificate: [][]byte{cert.Raw}, PrivateKey: old.PrivateKey, Leaf: cert})
	return nil
}
