package enroll

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/weirstor/weir/target/crc32c"
)

// Sizes and limits of a token.
const (
	Prefix       = "weir-join-"
	Version      = 1
	SecretBytes  = 24
	AddressesMax = 16
	addressMax   = 255
)

// roles maps the role bytes of a token to the role names in certificates. The numbers are part of
// the format.
var roles = map[byte]string{1: "node", 2: "gateway", 3: "operator"}

var (
	// ErrToken means that a string is not a valid token.
	ErrToken = errors.New("not a join token")
	// ErrAuthority means that the server does not belong to the token's cluster.
	ErrAuthority = errors.New("the server at this address does not belong to the token's cluster")
)

// Token is a join token, which allows one machine to join a cluster.
type Token struct {
	Role        string
	Fingerprint [sha256.Size]byte // of the authority's certificate, DER
	Secret      [SecretBytes]byte
	Addresses   []string // HOST:PORT of members, at least one
}

// NewGateways is the name for which a token is issued to admit any number of gateways, each under a
// name that is new to the cluster.
const NewGateways = "*"

// NewToken returns a token with a new secret.
func NewToken(role string, authority []byte, addresses []string) (Token, error) {
	t := Token{
		Role:        role,
		Fingerprint: sha256.Sum256(authority),
		Addresses:   addresses[:min(len(addresses), AddressesMax)],
	}
	_, err := rand.Read(t.Secret[:])
	if err != nil {
		return Token{}, err
	}
	return t, t.valid()
}

// Hash returns the digest of a secret, which is all that the cluster stores of it.
func Hash(secret []byte) [sha256.Size]byte { return sha256.Sum256(secret) }

func (t Token) valid() error {
	if roleByte(t.Role) == 0 {
		return fmt.Errorf("%w: role %q must be one of node, gateway, operator", ErrToken, t.Role)
	}
	if len(t.Addresses) == 0 || len(t.Addresses) > AddressesMax {
		return fmt.Errorf("%w: %d addresses, want 1 to %d", ErrToken, len(t.Addresses), AddressesMax)
	}

	for _, a := range t.Addresses {
		if _, _, err := net.SplitHostPort(a); err != nil || len(a) > addressMax {
			return fmt.Errorf("%w: address %q is not HOST:PORT", ErrToken, a)
		}
	}

	return nil
}

func roleByte(role string) byte {
	for b, r := range roles {
		if r == role {
			return b
		}
	}
	return 0
}

// String returns the token's text form, which users copy. It contains the secret.
func (t Token) String() string {
	b := []byte{Version, roleByte(t.Role)}
	b = append(b, t.Fingerprint[:]...)
	b = append(b, t.Secret[:]...)
	b = append(b, byte(len(t.Addresses)))
	for _, a := range t.Addresses {
		b = append(b, byte(len(a)))
		b = append(b, a...)
	}
	b = binary.LittleEndian.AppendUint32(b, crc32c.Sum(b))
	return Prefix + base64.RawURLEncoding.EncodeToString(b)
}

// Parse parses a token, ignoring surrounding white space. It returns ErrToken for a truncated or
// mistyped token.
func Parse(s string) (Token, error) {
	text, ok := strings.CutPrefix(strings.TrimSpace(s), Prefix)
	if !ok {
		return Token{}, fmt.Errorf("%w: it must begin with %s", ErrToken, Prefix)
	}

	b, err := base64.RawURLEncoding.Strict().DecodeString(text)
	if err != nil || len(b) < 5 {
		return Token{}, fmt.Errorf("%w: truncated or mistyped", ErrToken)
	}

	body, sum := b[:len(b)-4], binary.LittleEndian.Uint32(b[len(b)-4:])
	if crc32c.Sum(body) != sum {
		return Token{}, fmt.Errorf("%w: truncated or mistyped", ErrToken)
	}
	if body[0] != Version {
		return Token{}, fmt.Errorf("%w: version %d, this build reads version %d", ErrToken, body[0], Version)
	}

	r := bytes.NewReader(body[1:])
	t := Token{}
	role, _ := r.ReadByte()
	t.Role = roles[role]
	_, _ = r.Read(t.Fingerprint[:])
	_, _ = r.Read(t.Secret[:])

	if t.Addresses, err = readAddresses(r); err != nil {
		return Token{}, err
	}
	if r.Len() != 0 {
		return Token{}, fmt.Errorf("%w: %d bytes too many", ErrToken, r.Len())
	}
	return t, t.valid()
}

func readAddresses(r *bytes.Reader) ([]string, error) {
	n, err := r.ReadByte()
	if err != nil {
		return nil, fmt.Errorf("%w: too short", ErrToken)
	}

	var list []string
	for range n {
		size, err := r.ReadByte()
		if err != nil || int(size) > r.Len() {
			return nil, fmt.Errorf("%w: an address is truncated", ErrToken)
		}
		a := make([]byte, size)
		_, _ = r.Read(a)
		list = append(list, string(a))
	}

	return list, nil
}
