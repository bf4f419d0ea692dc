package keys

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/errkind"
)

// Sizes in the ciphertext format. See docs/dev/formats/keys.md, section 1.
const (
	KeyBytes         = 32
	encryptedVersion = 1
	nonceBytes       = 24
	tagBytes         = 16
	encryptedFixed   = 1 + 16 + 8 // version, group, key
	// Overhead is the number of bytes that encryption adds to a plaintext.
	Overhead = encryptedFixed + nonceBytes + tagBytes
)

// Errors from decryption. Only ErrDamaged means that the data is corrupt.
var (
	ErrKey     = errors.New("data key is not available")
	ErrDamaged = errors.New("encrypted data is damaged")
	ErrVersion = errkind.Version.Errorf("keys are of an unsupported version")
)

// ID names a data key.
type ID [8]byte

func (id ID) String() string { return hex.EncodeToString(id[:]) }

// ParseID reads the text form of an ID.
func ParseID(s string) (ID, error) {
	b, err := hex.DecodeString(s)
	if err != nil || len(b) != len(ID{}) {
		return ID{}, fmt.Errorf("%q is not a key ID: want 16 hexadecimal digits", s)
	}
	return ID(b), nil
}

// secret is a key for AES-256-GCM with 24-byte nonces (C2SP XAES-256-GCM). The first half of the
// nonce derives a per-message key, and the second half is the GCM nonce. Random nonces are
// therefore safe, without any state, for as many messages as a node will ever write. secret is safe
// for concurrent use.
type secret struct {
	block cipher.Block
	k1    [aes.BlockSize]byte // first subkey of CMAC, NIST SP 800-38B, 6.1
}

func newSecret(key []byte) (*secret, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}

	s := &secret{block: block}
	block.Encrypt(s.k1[:], s.k1[:])
	carry := s.k1[0] >> 7

	for i := range s.k1 {
		s.k1[i] <<= 1
		if i+1 < len(s.k1) {
			s.k1[i] |= s.k1[i+1] >> 7
		}
	}

	s.k1[len(s.k1)-1] ^= carry * 0x87
	return s, nil
}

// aead returns the cipher for one message. It uses only the first half of nonce.
func (s *secret) aead(nonce []byte) (cipher.AEAD, error) {
	var key [KeyBytes]byte
	for i := range byte(2) {
		part := key[int(i)*aes.BlockSize : (int(i)+1)*aes.BlockSize]
		copy(part, []byte{0, i + 1, 'X', 0})
		copy(part[4:], nonce[:12])
		for j := range part {
			part[j] ^= s.k1[j]
		}
		s.block.Encrypt(part, part)
	}

	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

// encrypt appends nonce, ciphertext and tag to dst.
func (s *secret) encrypt(dst, plain, with []byte) []byte {
	at := len(dst)
	dst = slices.Grow(dst, nonceBytes+len(plain)+tagBytes)[:at+nonceBytes]
	nonce := dst[at:]
	_, _ = rand.Read(nonce) // never fails
	return s.encryptWith(dst, nonce, plain, with)
}

func (s *secret) encryptWith(dst, nonce, plain, with []byte) []byte {
	a, err := s.aead(nonce)
	if err != nil {
		panic(fmt.Sprintf("keys: AES refuses a key of 32 bytes: %v", err)) // the length is constant
	}
	return a.Seal(dst, nonce[12:], plain, with)
}

// open is the inverse of encrypt. The result does not alias encrypted.
func (s *secret) open(encrypted, with []byte) ([]byte, error) {
	if len(encrypted) < nonceBytes+tagBytes {
		return nil, fmt.Errorf("%w: %d bytes, at least %d", ErrDamaged, len(encrypted), nonceBytes+tagBytes)
	}

	a, err := s.aead(encrypted)
	if err != nil {
		return nil, err
	}

	plain, err := a.Open(nil, encrypted[12:nonceBytes], encrypted[nonceBytes:], with)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return plain, nil
}

// checkValue returns a key check value, which identifies a data key without revealing it.
func checkValue(key []byte) (c [8]byte) {
	m := hmac.New(sha256.New, key)
	m.Write([]byte("weir data key check"))
	copy(c[:], m.Sum(nil))
	return c
}

// Encrypter encrypts one group's data with one of the group's data keys. It is safe for concurrent
// use.
type Encrypter struct {
	group  ident.GroupID
	id     ID
	secret *secret
}

// Key returns the data key's ID.
func (s *Encrypter) Key() ID { return s.id }

// Encrypt appends the ciphertext of plain to dst. with is associated data: Ring.Open must be given
// the same bytes. Encrypt retains neither plain nor with. dst must not overlap plain.
func (s *Encrypter) Encrypt(dst, plain, with []byte) []byte {
	at := len(dst)
	dst = append(dst, encryptedVersion)
	dst = append(dst, s.group.UUID[:]...)
	dst = append(dst, s.id[:]...)
	return s.secret.encrypt(dst, plain, bind(dst[at:at+encryptedFixed], with))
}

// bind returns the full associated data: the ciphertext's header followed by the caller's data.
func bind(head, with []byte) []byte {
	return append(append(make([]byte, 0, len(head)+len(with)), head...), with...)
}

// Owner returns the group and data key ID of a ciphertext. b must contain at least its first
// Overhead bytes.
func Owner(b []byte) (ident.GroupID, ID, error) {
	if len(b) < Overhead {
		return ident.GroupID{}, ID{}, fmt.Errorf("%w: %d bytes, at least %d", ErrDamaged, len(b), Overhead)
	}
	if b[0] != encryptedVersion {
		return ident.GroupID{}, ID{}, fmt.Errorf("%w: encrypted data of version %d, this build reads %d", ErrVersion, b[0], encryptedVersion)
	}
	return ident.GroupID{UUID: ident.UUID(b[1:17])}, ID(b[17:encryptedFixed]), nil
}
