package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/target/textfile"
)

const (
	webCertFile    = "web.crt"
	webKeyFile     = "web.key"
	webRenewBefore = 30 * 24 * time.Hour
)

// signer is the CA that signs a server certificate. A nil signer means that the certificate is
// self-signed.
type signer struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// OpenNBD is like OpenWeb, but for the NBD server, whose certificate is signed by a CA in the same
// directory. QEMU trusts only CA certificates, and with a CA, clients need no new file after a
// renewal. An existing self-signed certificate is kept until it is due for renewal, because clients
// may already trust it.
func OpenNBD(files durable.Files, dir string, names []string, now time.Time) (*Web, error) {
	return openWeb(files, dir, names, now, func() (*signer, error) {
		cert, err := readAuthority(filepath.Join(dir, caFile))
		if errors.Is(err, os.ErrNotExist) {
			cert, key, err := makeAuthority(nbdSubject, nil, now)
			if err == nil {
				err = storePair(files, dir, caKeyFile, key, caFile, cert.Raw)
			}
			return &signer{cert, key}, err
		}

		if err != nil {
			return nil, err
		}

		key, err := readKey(filepath.Join(dir, caKeyFile))
		if err == nil && !key.PublicKey.Equal(cert.PublicKey) {
			err = fmt.Errorf("%s does not belong to %s", filepath.Join(dir, caKeyFile), caFile)
		}
		return &signer{cert, key}, err
	})
}

// Web is the server certificate of an admin port. Clients trust it by its fingerprint or by a copy
// of the file.
type Web struct {
	Certificate tls.Certificate
	PEM         []byte
	Fingerprint string // SHA-256 of the certificate, hexadecimal
}

// OpenWeb loads the admin port's certificate from dir. If there is none, or the generated one is
// about to expire, it generates one for names (host names and addresses). A certificate that an
// administrator put there is never replaced.
func OpenWeb(files durable.Files, dir string, names []string, now time.Time) (*Web, error) {
	return openWeb(files, dir, names, now, func() (*signer, error) { return nil, nil })
}

func openWeb(files durable.Files, dir string, names []string, now time.Time, by func() (*signer, error)) (*Web, error) {
	w, err := readWeb(dir)
	var key *ecdsa.PrivateKey
	switch {
	case errors.Is(err, os.ErrNotExist):
	case err != nil:
		return nil, err
	case !isGenerated(w.Certificate.Leaf) || now.Add(webRenewBefore).Before(w.Certificate.Leaf.NotAfter):
		return w, nil
	default:
		key, _ = w.Certificate.PrivateKey.(*ecdsa.PrivateKey)
	}

	ca, err := by()
	if err == nil {
		err = makeWeb(files, dir, names, now, ca, key)
	}
	if err != nil {
		return nil, fmt.Errorf("certificate of a port, in %s: %w", dir, err)
	}
	return readWeb(dir)
}

// WebFiles returns the paths of the certificate and the key that OpenWeb uses in dir.
func WebFiles(dir string) (cert, key string) {
	return filepath.Join(dir, webCertFile), filepath.Join(dir, webKeyFile)
}

// isGenerated reports whether makeWeb generated c. Only such a certificate may be replaced.
func isGenerated(c *x509.Certificate) bool { return c.Subject.CommonName == webSubject }

// CheckWeb returns an error if dir has no usable server certificate. It changes no file.
func CheckWeb(dir string) error {
	_, err := readWeb(dir)
	return err
}

func readWeb(dir string) (*Web, error) {
	chain, err := textfile.Read(filepath.Join(dir, webCertFile))
	if err != nil {
		return nil, err
	}

	key, err := textfile.Read(filepath.Join(dir, webKeyFile))
	if err != nil {
		return nil, err
	}

	c, err := tls.X509KeyPair(chain, key)
	if err == nil {
		err = checkGenerated(dir, c.Leaf)
	}

	if err != nil {
		return nil, fmt.Errorf("%s and %s in %s cannot be used: %w; the stored data is not affected. Restore the directory from a backup. "+
			"Or move it away: Weir then generates a new certificate, which the clients must trust again", webCertFile, webKeyFile, dir, err)
	}

	sum := sha256.Sum256(c.Leaf.Raw)
	return &Web{Certificate: c, PEM: chain, Fingerprint: hex.EncodeToString(sum[:])}, nil
}

// checkGenerated checks the signature of a server certificate in dir, if Weir has generated it.
func checkGenerated(dir string, c *x509.Certificate) error {
	if !namesWeir(c) || strings.HasPrefix(c.Issuer.CommonName, clusterSubject) {
		return nil
	}

	selfSigned := c.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature)
	if selfSigned == nil {
		return nil
	}

	ca, err := readAuthority(filepath.Join(dir, caFile))
	switch {
	case err == nil:
		return c.CheckSignatureFrom(ca)
	case !errors.Is(err, os.ErrNotExist):
		return err
	case c.Issuer.CommonName == nbdSubject: // the clients have their own copies of the CA certificate
		return nil
	}

	return selfSigned
}

// makeWeb writes a certificate for key, or for a new key if that is nil. A renewal keeps the key,
// because protected servers pin it.
func makeWeb(files durable.Files, dir string, names []string, now time.Time, by *signer, key *ecdsa.PrivateKey) (err error) {
	renewal := key != nil
	if !renewal {
		if key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader); err != nil {
			return err
		}
	}

	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 120))
	if err != nil {
		return err
	}

	t := &x509.Certificate{
		SerialNumber:          serial,
		Subject:               pkix.Name{CommonName: webSubject},
		NotBefore:             now.Add(-clockSkew),
		NotAfter:              now.AddDate(0, 0, leafDays),
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true,
	}

	for _, n := range names {
		if ip := net.ParseIP(n); ip != nil {
			t.IPAddresses = append(t.IPAddresses, ip)
		} else {
			t.DNSNames = append(t.DNSNames, n)
		}
	}

	if by == nil {
		by = &signer{t, key}
	}

	der, err := x509.CreateCertificate(rand.Reader, t, by.cert, key.Public(), by.key)
	if err != nil {
		return err
	}
	if renewal {
		return files.Replace(filepath.Join(dir, webCertFile), certPEM(der))
	}
	return storePair(files, dir, webKeyFile, key, webCertFile, der)
}

// storePair stores a new key and its certificate in dir. After a crash, the certificate is either
// missing or matches the key.
func storePair(files durable.Files, dir, keyName string, key *ecdsa.PrivateKey, certName string, der []byte) error {
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	if err := files.MkdirAll(dir); err != nil {
		return err
	}
	if err := files.Remove(filepath.Join(dir, certName)); err != nil {
		return err
	}
	if err := files.Replace(filepath.Join(dir, keyName), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})); err != nil {
		return err
	}
	return files.Replace(filepath.Join(dir, certName), certPEM(der))
}
