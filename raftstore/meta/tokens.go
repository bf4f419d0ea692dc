package meta

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/replicate/rpc"
)

// MaxTokens is the maximum number of tokens that a cluster stores.
const MaxTokens = 1024

// tokenKept is how long an expired token is remembered, so that a machine that comes too late
// learns why it is rejected.
const tokenKept = 24 * time.Hour

// Tokens holds the cluster's enrollment tokens.
type Tokens struct{ byHash map[TokenHash]Token }

// TokenHash is the SHA-256 of a token's secret. Only the token's holder knows the secret itself.
type TokenHash [32]byte

// String returns the first 8 hexadecimal digits, which identify the token to users.
func (h TokenHash) String() string { return hex.EncodeToString(h[:4]) }

// Token admits one machine to the cluster, once.
type Token struct {
	Hash    TokenHash
	Role    string // the role in the certificate that the machine gets
	Name    string // the name that the machine must have; "" allows any
	Issuer  string // who requested the token: the role and name from its certificate
	Expires int64  // Unix nanoseconds
	Bearer  string // name of the machine that used the token; "" if it is unused
	Key     [32]byte
}

// Used reports whether a machine has used the token.
func (t Token) Used() bool { return t.Bearer != "" }

func (t *Token) code(c *coder) {
	c.fixed(t.Hash[:])
	for _, s := range []*string{&t.Role, &t.Name, &t.Issuer} {
		c.text(s, MaxTextBytes)
	}
	c.varint(&t.Expires)
	c.text(&t.Bearer, MaxTextBytes)
	c.fixed(t.Key[:])
}

// AddToken creates a token. Now is the leader's clock in Unix nanoseconds, and is used to purge old
// tokens.
type AddToken struct {
	Token Token
	Now   int64
}

// UseToken admits the machine called Name, whose public key has the hash Key. The same machine may
// repeat the request with the same key, since a response can be lost.
type UseToken struct {
	Hash TokenHash
	Role string
	Name string
	Key  [32]byte // SHA-256 of the public key, PKIX
	Now  int64    // the leader's clock, Unix nanoseconds
}

// RemoveToken deletes a token.
type RemoveToken struct{ Hash TokenHash }

func (*AddToken) Kind() Kind    { return KindAddToken }
func (*UseToken) Kind() Kind    { return KindUseToken }
func (*RemoveToken) Kind() Kind { return KindRemoveToken }

func (m *AddToken) code(c *coder) {
	m.Token.code(c)
	c.varint(&m.Now)
}

func (m *UseToken) code(c *coder) {
	c.fixed(m.Hash[:])
	c.text(&m.Role, MaxTextBytes)
	c.text(&m.Name, MaxTextBytes)
	c.fixed(m.Key[:])
	c.varint(&m.Now)
}

func (m *RemoveToken) code(c *coder) { c.fixed(m.Hash[:]) }

func (m *AddToken) apply(s *State, _ uint64) Result {
	t := m.Token
	if t.Role == "" || t.Used() || t.Expires <= m.Now {
		return refuse(rpc.ErrBadRequest, "token for role %q that ends %s", t.Role, at(t.Expires))
	}

	s.Tokens.forget(m.Now)
	if _, ok := s.Tokens.byHash[t.Hash]; ok {
		return refuse(rpc.ErrExists, "token %s", t.Hash)
	}
	if len(s.Tokens.byHash) == MaxTokens {
		return refuse(rpc.ErrFull, "%d tokens; revoke some", MaxTokens)
	}

	s.Tokens.byHash[t.Hash] = t
	return Result{}
}

func (ts *Tokens) forget(now int64) {
	for h, t := range ts.byHash {
		if t.Expires < now-int64(tokenKept) {
			delete(ts.byHash, h)
		}
	}
}

func (m *UseToken) apply(s *State, _ uint64) Result {
	t, ok := s.Tokens.byHash[m.Hash]
	switch {
	case !ok:
		return refuse(rpc.ErrToken, "this cluster has not issued it, or it was revoked")
	case t.Used() && t.Bearer == m.Name && t.Key == m.Key && m.Now < t.Expires:
		return Result{}
	case t.Used():
		return refuse(rpc.ErrToken, "%s %s has used it; a token admits one machine, ask for another", t.Role, t.Bearer)
	case m.Now >= t.Expires:
		return refuse(rpc.ErrToken, "it expired %s; ask for another", at(t.Expires))
	case t.Role != m.Role:
		return refuse(rpc.ErrToken, "it is for a %s, this is a %s", t.Role, m.Role)
	case m.Name == "" || t.Name != "" && t.Name != m.Name:
		return refuse(rpc.ErrToken, "it is for %s %q, this is %q", t.Role, t.Name, m.Name)
	}

	t.Bearer, t.Key = m.Name, m.Key
	s.Tokens.byHash[m.Hash] = t
	return Result{}
}

func (m *RemoveToken) apply(s *State, _ uint64) Result {
	if _, ok := s.Tokens.byHash[m.Hash]; !ok {
		return refuse(rpc.ErrUnknown, "token %s", m.Hash)
	}
	delete(s.Tokens.byHash, m.Hash)
	return Result{}
}

// at formats a time for messages. It uses UTC so that the result is the same on every node.
func at(unixNano int64) string { return time.Unix(0, unixNano).UTC().Format(time.RFC3339) }

// All returns the tokens sorted by expiry, earliest first.
func (ts *Tokens) All() []Token {
	return sorted(ts.byHash, func(a, b Token) int {
		return cmp.Or(cmp.Compare(a.Expires, b.Expires), slices.Compare(a.Hash[:], b.Hash[:]))
	})
}

// Find returns the token whose hash begins with the hexadecimal digits id.
func (ts *Tokens) Find(id string) (Token, error) {
	var found []Token
	for _, t := range ts.All() {
		if id != "" && len(id) <= 2*len(t.Hash) && hex.EncodeToString(t.Hash[:])[:len(id)] == id {
			found = append(found, t)
		}
	}
	if len(found) != 1 {
		return Token{}, fmt.Errorf("%w: %d tokens are called %q", rpc.ErrUnknown, len(found), id)
	}
	return found[0], nil
}

// Get returns one token.
func (ts *Tokens) Get(h TokenHash) (Token, bool) {
	t, ok := ts.byHash[h]
	return t, ok
}
