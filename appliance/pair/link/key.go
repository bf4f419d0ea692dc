package link

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"math/big"
)

// ID identifies a member: it is the first half of the SHA-256 of the member's public key.
type ID [16]byte

func (id ID) String() string { return hex.EncodeToString(id[:]) }

// MarshalText implements encoding.TextMarshaler.
func (id ID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (id *ID) UnmarshalText(text []byte) error {
	if len(text) != hex.EncodedLen(len(id)) {
		return fmt.Errorf("a member ID has %d hexadecimal digits, not %d", hex.EncodedLen(len(id)), len(text))
	}
	_, err := hex.Decode(id[:], text)
	return err
}

func idOf(public ed25519.PublicKey) ID {
	sum := sha256.Sum256(public)
	return ID(sum[:len(ID{})])
}

// Key is a member's private key, as an Ed25519 seed.
type Key []byte

// NewKey returns a random key.
func NewKey() Key {
	k := make(Key, ed25519.SeedSize)
	rand.Read(k)
	return k
}

// Check returns an error if k does not have the length of a key. The other methods require that it
// has.
func (k Key) Check() error {
	if len(k) != ed25519.SeedSize {
		return fmt.Errorf("the key has %d bytes, want %d", len(k), ed25519.SeedSize)
	}
	return nil
}

// ID returns the ID of the member that has this key.
func (k Key) ID() ID { return idOf(ed25519.NewKeyFromSeed(k).Public().(ed25519.PublicKey)) }

// tlsConfig returns the configuration for both ends of a connection. It accepts any peer that
// proves possession of its key; the caller must compare peerID with the member that it expects.
func (k Key) tlsConfig() (*tls.Config, error) {
	private := ed25519.NewKeyFromSeed(k)
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		return nil, err
	}

	return &tls.Config{
		MinVersion:                  tls.VersionTLS13,
		Certificates:                []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}},
		ClientAuth:                  tls.RequireAnyClientCert,
		InsecureSkipVerify:          true,
		SessionTicketsDisabled:      true,
		DynamicRecordSizingDisabled: true,
	}, nil
}

// peerID returns the ID of the peer of a connection whose handshake is complete.
func peerID(c *tls.Conn) (ID, error) {
	if chain := c.ConnectionState().PeerCertificates; len(chain) > 0 {
		if public, ok := chain[0].PublicKey.(ed25519.PublicKey); ok {
			return idOf(public), nil
		}
	}
	return ID{}, errors.New("the peer is not a member of a pair")
}
