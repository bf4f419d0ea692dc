package access

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/weirstor/weir/intercept/durable"
)

const (
	keyFile = "key"
	keySize = 32 // bytes: AES-256
)

// ErrKey means that the key is missing or does not decrypt the stored secrets.
var ErrKey = errors.New("the key does not decrypt the access rules")

// openKey reads the key in dir. It creates a key in place of a missing or truncated one only if
// there is no rules file.
func openKey(files durable.Files, dir string) (cipher.AEAD, error) {
	path := filepath.Join(dir, keyFile)
	key, err := os.ReadFile(path)
	if missing := errors.Is(err, os.ErrNotExist); missing || err == nil && len(key) != keySize {
		if _, readErr := rulesIn(dir).Read(); errors.Is(readErr, os.ErrNotExist) {
			key, err = makeKey(files, path)
		} else if missing {
			return nil, fmt.Errorf("%w: %s is missing", ErrKey, path)
		}
	}

	if err != nil {
		return nil, fmt.Errorf("key of the access rules: %w", err)
	}
	if len(key) != keySize {
		return nil, fmt.Errorf("%w: %s has %d bytes, want %d", ErrKey, path, len(key), keySize)
	}

	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

// makeKey writes a new key; it is on stable storage on return.
func makeKey(files durable.Files, path string) ([]byte, error) {
	key := make([]byte, keySize)
	if _, err := rand.Read(key); err != nil {
		return nil, err
	}
	return key, files.Replace(path, key)
}

// encrypt encrypts a secret. The label binds it to its volume and user, so that ciphertexts cannot
// be swapped.
func encrypt(a cipher.AEAD, label string, s Secret) ([]byte, error) {
	nonce := make([]byte, a.NonceSize())
	if _, err := rand.Read(nonce); err != nil {
		return nil, err
	}
	return a.Seal(nonce, nonce, []byte(s), []byte(label)), nil
}

func decrypt(a cipher.AEAD, label string, encrypted []byte) (Secret, error) {
	if len(encrypted) < a.NonceSize() {
		return "", fmt.Errorf("%w: an encrypted secret has %d bytes", ErrKey, len(encrypted))
	}
	s, err := a.Open(nil, encrypted[:a.NonceSize()], encrypted[a.NonceSize():], []byte(label))
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrKey, err)
	}
	return Secret(s), nil
}
