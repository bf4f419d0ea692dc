package enroll

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/weirstor/weir/replicate/dial"
)

// attemptTimeout bounds the attempt at one address.
const attemptTimeout = 30 * time.Second

// ErrRefused means that the cluster rejected the request. Retrying does not help.
var ErrRefused = errors.New("the cluster refuses")

// Enroll asks the members listed in the token, one after another, to admit the machine called name
// with the key pair key. It returns the first reply, which has a certificate for that key. It fails
// with ErrRefused, ErrAuthority, or the errors that made each member unreachable. It may be called
// again with the same key.
func Enroll(ctx context.Context, t Token, name string, key crypto.Signer) (*Reply, error) {
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: name}}, key)
	if err != nil {
		return nil, fmt.Errorf("certificate request: %w", err)
	}

	req := Request{Secret: t.Secret[:], Role: t.Role, Name: name, CSR: csr}
	var errs []error
	for _, addr := range t.Addresses {
		reply, err := enrollAt(ctx, t, addr, req)
		if err == nil {
			return reply, checkReply(t, reply, key)
		}
		if errors.Is(err, ErrRefused) {
			return nil, err
		}
		errs = append(errs, fmt.Errorf("%s: %w", addr, err))
	}

	return nil, errors.Join(errs...)
}

func enrollAt(ctx context.Context, t Token, addr string, req Request) (*Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()

	conn, err := dial.TLS(ctx, addr, &tls.Config{
		MinVersion:         tls.VersionTLS13,
		NextProtos:         []string{Protocol},
		InsecureSkipVerify: true, // only the authority's fingerprint is known, and pinned checks that
		VerifyConnection:   func(s tls.ConnectionState) error { return t.pinned(s.PeerCertificates, time.Now()) },
	})
	if err != nil {
		if strings.Contains(err.Error(), "no application protocol") {
			return nil, fmt.Errorf("it does not accept join tokens: %w", err)
		}
		return nil, err
	}
	defer func() { _ = conn.Close() }() // the reply has been read
	defer context.AfterFunc(ctx, func() { _ = conn.NetConn().Close() })()

	if conn.ConnectionState().NegotiatedProtocol != Protocol {
		return nil, fmt.Errorf("%w: it speaks %q", ErrMessage, conn.ConnectionState().NegotiatedProtocol)
	}
	if err := WriteMessage(conn, req); err != nil {
		return nil, err
	}

	var reply Reply
	if err := ReadMessage(conn, &reply); err != nil {
		return nil, err
	}
	if reply.Error != "" {
		return nil, fmt.Errorf("%w: %s", ErrRefused, reply.Error)
	}
	return &reply, nil
}

// pinned checks that chain starts with a node's certificate and leads to the authority with the
// token's fingerprint.
func (t Token) pinned(chain []*x509.Certificate, now time.Time) error {
	if len(chain) == 0 {
		return fmt.Errorf("%w: no certificate", ErrAuthority)
	}

	for _, ca := range chain[1:] {
		if sha256.Sum256(ca.Raw) != t.Fingerprint {
			continue
		}

		roots := x509.NewCertPool()
		roots.AddCert(ca)

		_, err := chain[0].Verify(x509.VerifyOptions{
			Roots:       roots,
			CurrentTime: now,
			KeyUsages:   []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		})
		if err != nil {
			return fmt.Errorf("%w: %w", ErrAuthority, err)
		}

		for _, u := range chain[0].URIs {
			if u.Scheme == "weir" && strings.HasPrefix(u.Path, "/node/") {
				return nil
			}
		}

		return fmt.Errorf("%w: its certificate is not that of a node", ErrAuthority)
	}

	who := "a peer without a weir:// name"
	if len(chain[0].URIs) > 0 {
		who = chain[0].URIs[0].String()
	}
	return fmt.Errorf("%w: it is %s", ErrAuthority, who)
}

// checkReply checks that a reply has the expected authority and a certificate for key.
func checkReply(t Token, r *Reply, key crypto.Signer) error {
	if sha256.Sum256(r.Authority) != t.Fingerprint {
		return fmt.Errorf("%w: it presents another certificate authority", ErrAuthority)
	}

	cert, err := x509.ParseCertificate(r.Certificate)
	if err != nil {
		return fmt.Errorf("%w: certificate: %w", ErrMessage, err)
	}

	public, ok := cert.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
	if !ok || !public.Equal(key.Public()) {
		return fmt.Errorf("%w: the certificate is for another key", ErrMessage)
	}
	return nil
}
