package auth

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/base64"
	"fmt"
	"strings"
	"unicode/utf8"

	"golang.org/x/crypto/argon2"

	"github.com/weirstor/weir/admin/api"
)

// The cost of a new hash follows RFC 9106 section 4, with OWASP's minimum memory for argon2id.
const (
	hashTime    = 2
	hashKiB     = 19 << 10
	hashThreads = 1
	hashSalt    = 16
	hashKey     = 32
)

// Limits on the parameters of a stored hash, so that a damaged file cannot exhaust memory.
const (
	hashTimeMax = 16
	hashKiBMax  = 256 << 10
)

const (
	passwordMin = 10
	passwordMax = 512
)

// hashing limits concurrent password hashing, and with it the memory and CPU taken from the
// frontends.
var hashing = make(chan struct{}, 2)

// CheckPassword refuses a password that is too easy to guess or is not valid text.
func CheckPassword(name, password string) error {
	switch n := utf8.RuneCountInString(password); {
	case !utf8.ValidString(password) || strings.ContainsRune(password, 0):
		return fmt.Errorf("%w: the password is not valid text", api.ErrInvalid)
	case n < passwordMin || len(password) > passwordMax:
		return fmt.Errorf("%w: a password must have at least %d characters, and at most %d bytes", api.ErrInvalid, passwordMin, passwordMax)
	case strings.Contains(strings.ToLower(password), strings.ToLower(name)) && n <= len(name)+passwordMin/2:
		return fmt.Errorf("%w: the password is too similar to the user name", api.ErrInvalid)
	case strings.Count(password, password[:1]) == len(password):
		return fmt.Errorf("%w: the password is one character repeated", api.ErrInvalid)
	}
	return nil
}

// hashPassword returns password as argon2id in the PHC string format.
func hashPassword(ctx context.Context, password string) (string, error) {
	salt := make([]byte, hashSalt)
	if _, err := rand.Read(salt); err != nil {
		return "", err
	}
	if err := enter(ctx); err != nil {
		return "", err
	}
	defer leave()
	key := argon2.IDKey([]byte(password), salt, hashTime, hashKiB, hashThreads, hashKey)
	b64 := base64.RawStdEncoding.EncodeToString
	return fmt.Sprintf("$argon2id$v=%d$m=%d,t=%d,p=%d$%s$%s", argon2.Version, hashKiB, hashTime, hashThreads, b64(salt), b64(key)), nil
}

func enter(ctx context.Context) error { return occupy(ctx, hashing) }

func leave() { <-hashing }

// hash is a parsed PHC string.
type hash struct {
	time, kib uint32
	threads   uint8
	salt, key []byte
}

// parseHash reads the PHC string format as hashPassword writes it.
func parseHash(s string) (h hash, err error) {
	part := strings.Split(s, "$")
	if len(part) != 6 || part[0] != "" || part[1] != "argon2id" || part[2] != fmt.Sprintf("v=%d", argon2.Version) {
		return h, fmt.Errorf("hash of a password: not argon2id version %d", argon2.Version)
	}

	var tail string
	n, _ := fmt.Sscanf(part[3], "m=%d,t=%d,p=%d%s", &h.kib, &h.time, &h.threads, &tail)
	if n != 3 || h.kib == 0 || h.kib > hashKiBMax || h.time == 0 || h.time > hashTimeMax || h.threads == 0 {
		return h, fmt.Errorf("hash of a password: parameters %q", part[3])
	}
	if h.salt, err = base64.RawStdEncoding.DecodeString(part[4]); err == nil {
		h.key, err = base64.RawStdEncoding.DecodeString(part[5])
	}
	if err != nil || len(h.salt) < 8 || len(h.key) < 16 || len(h.key) > 64 {
		return h, fmt.Errorf("hash of a password: salt of %d and key of %d bytes: %w", len(h.salt), len(h.key), err)
	}
	return h, nil
}

// matches compares password with a stored hash in constant time.
func matches(ctx context.Context, stored, password string) (bool, error) {
	h, err := parseHash(stored)
	if err != nil {
		return false, err
	}
	if err := enter(ctx); err != nil {
		return false, err
	}
	defer leave()
	got := argon2.IDKey([]byte(password), h.salt, h.time, h.kib, h.threads, uint32(len(h.key)))
	return subtle.ConstantTimeCompare(got, h.key) == 1, nil
}
