package raftstore

import (
	"crypto/sha256"
	"crypto/x509"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/raftstore/meta"
)

const (
	seenKeysMax = 4096
	// backdated is how long before it is issued a certificate begins, for clocks that are behind.
	backdated = time.Hour
)

// keyIn returns the key of a certificate that names b.
func keyIn(cert *x509.Certificate, b meta.Bearer) meta.Key {
	return meta.Key{Hash: sha256.Sum256(cert.RawSubjectPublicKeyInfo), Bearer: b, Issued: cert.NotBefore.Add(backdated).Unix()}
}

// seenKeys are the keys that this node has accepted while the roster did not list them, for the leader to list. Safe for
// concurrent use.
type seenKeys struct {
	mu   sync.Mutex
	keys []meta.Key
}

func (s *seenKeys) add(k meta.Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.keys) < seenKeysMax && !slices.Contains(s.keys, k) {
		s.keys = append(s.keys, k)
	}
}

func (s *seenKeys) list() []meta.Key {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.keys)
}
