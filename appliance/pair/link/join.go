package link

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"net/netip"
	"strings"
)

// Token is what a new member needs to join a pair.
type Token struct {
	Primary netip.AddrPort // the primary's end of the link
	Address netip.Prefix   // the service address
	Secret  string
}

const (
	tokenPrefix   = "weirpair1-"
	tokenBytesMax = 1024
)

// Limits of the length of a secret. Someone who intercepts a join can test guesses without limit,
// so a secret must be long and random.
const (
	SecretBytesMin = 26
	SecretBytesMax = 256
)

func (t Token) String() string {
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, "%s %s %s", t.Primary, t.Address, t.Secret))
}

// IsToken reports whether s is meant as a Token, even if it is damaged.
func IsToken(s string) bool { return strings.HasPrefix(s, tokenPrefix) }

// ParseToken is the inverse of Token.String.
func ParseToken(s string) (t Token, err error) {
	encoded, ok := strings.CutPrefix(s, tokenPrefix)
	if !ok || len(s) > tokenBytesMax {
		return t, errors.New("this is not a token from weir pair init, which starts with " + tokenPrefix)
	}

	incomplete := errors.New("the token is incomplete or damaged")
	plain, err := base64.RawURLEncoding.DecodeString(encoded)
	fields := strings.SplitN(string(plain), " ", 3)
	if err != nil || len(fields) != 3 || len(fields[2]) < SecretBytesMin {
		return t, incomplete
	}
	if t.Primary, err = netip.ParseAddrPort(fields[0]); err != nil {
		return Token{}, incomplete
	}
	if t.Address, err = netip.ParsePrefix(fields[1]); err != nil {
		return Token{}, incomplete
	}

	t.Secret = fields[2]
	return t, nil
}

// Applicant describes a machine that asks to join.
type Applicant struct {
	Name      string         `json:"name"`
	Link      netip.AddrPort `json:"link"`       // its end of the link
	Address   netip.Prefix   `json:"address"`    // the service address that it expects
	FreeBytes int64          `json:"free_bytes"` // on the file system of its data directory
}

// Welcome is the primary's answer to an accepted Applicant.
type Welcome struct {
	ID        ID       `json:"-"` // taken from the connection
	Name      string   `json:"name"`
	Providers []string `json:"providers"`
	Warning   string   `json:"warning,omitempty"` // for the applicant's operator
}

// The sides of a join. Their proofs differ, so that one cannot be sent back as the other.
const (
	sideApplicant = "applicant"
	sidePrimary   = "primary"
)

// proof shows that one side of this TLS session knows the secret.
func proof(c *tls.Conn, secret, side string) ([]byte, error) {
	state := c.ConnectionState()
	session, err := state.ExportKeyingMaterial("EXPORTER-weir-pair-join", []byte(side), sha256.Size)
	if err != nil {
		return nil, err
	}
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write(session)
	return mac.Sum(nil), nil
}

func isProof(given []byte, c *tls.Conn, secret, side string) bool {
	want, err := proof(c, secret, side)
	return err == nil && len(secret) >= SecretBytesMin && hmac.Equal(given, want)
}

// Join asks the primary to accept the owner of key as its partner. If a.Link has no address, Join
// sets it to the local address of the connection, which is one that the primary can reach.
func Join(ctx context.Context, key Key, t Token, a *Applicant) (Welcome, error) {
	var primary ID
	c, r, err := open(ctx, key, t.Primary.String(), func(c *tls.Conn, peer ID) (p preface, err error) {
		if primary = peer; !a.Link.Addr().IsValid() {
			local, err := netip.ParseAddrPort(c.LocalAddr().String())
			if err != nil {
				return p, err
			}
			a.Link = netip.AddrPortFrom(local.Addr().Unmap(), a.Link.Port())
		}
		p.Join = a
		p.Proof, err = proof(c, t.Secret, sideApplicant)
		return p, err
	})
	if err != nil {
		return Welcome{}, err
	}
	defer c.Close()

	if r.Welcome == nil || !isProof(r.Proof, c.Conn, t.Secret, sidePrimary) {
		return Welcome{}, wrongPrimary(t)
	}

	r.Welcome.ID = primary
	return *r.Welcome, nil
}

func wrongPrimary(t Token) *Refusal {
	return &Refusal{Reason: fmt.Sprintf("the gateway at %s is not the one that created the token", t.Primary)}
}
