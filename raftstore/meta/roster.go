package meta

import (
	"cmp"
	"encoding/hex"
	"maps"
	"slices"

	"github.com/weirstor/weir/replicate/rpc"
)

// MaxKeys is the maximum combined number of keys and bans in a cluster.
const MaxKeys = 1 << 16

// Subject is the subject of a certificate.
type Subject struct {
	Role string `json:"role"`
	Name string `json:"name"`
}

// String returns ROLE/NAME, the form used in pins and tokens.
func (b Subject) String() string { return b.Role + "/" + b.Name }

func (b *Subject) code(c *coder) {
	c.text(&b.Role, MaxTextBytes)
	c.text(&b.Name, MaxTextBytes)
}

// KeyHash is the SHA-256 of a public key in PKIX encoding. It stays the same when a certificate is
// renewed.
type KeyHash [32]byte

func (h KeyHash) String() string { return hex.EncodeToString(h[:]) }

// KeyStatus is the trust status of a key. The values are part of the stored format.
type KeyStatus uint32

const (
	Accepted KeyStatus = 0
	Removed  KeyStatus = 1 // the node was removed, but may join again
	Revoked  KeyStatus = 2 // permanent
)

func (s KeyStatus) String() string { return [...]string{"accepted", "removed", "revoked"}[s] }

// Key is the public key of a certificate. Times are Unix seconds.
type Key struct {
	Hash KeyHash
	Subject
	Issued   int64
	Standing KeyStatus
	Since    int64 // when it was removed or revoked
}

func (k *Key) code(c *coder) {
	c.fixed(k.Hash[:])
	k.Subject.code(c)
	c.varint(&k.Issued)
	c.uint32((*uint32)(&k.Standing))
	c.varint(&k.Since)
	if k.Standing > Revoked {
		c.fail("standing %d", k.Standing)
	}
}

// Ban revokes those certificates of a bearer that the cluster has never seen and that were issued
// before the time Before, in Unix seconds.
type Ban struct {
	Subject
	Before int64
}

// Roster records which certificates the cluster accepts. It is immutable. The zero Roster accepts
// all certificates.
type Roster struct {
	version uint64
	leaked  KeyHash
	keys    map[KeyHash]Key
	bans    map[Subject]int64
}

// Roster returns the cluster's Roster.
func (s *State) Roster() Roster { return s.roster }

// Version returns the number of changes to the Roster. The count survives a recovery.
func (r Roster) Version() uint64 { return r.version }

// Closed reports whether a machine that held the given certificate authority's key has left the
// cluster. If so, that authority's signature alone proves nothing.
func (r Roster) Closed(authority KeyHash) bool { return r.leaked == authority }

// Find returns the entry for k's hash. An unlisted key is returned unchanged, or marked as revoked
// if a Ban covers it.
func (r Roster) Find(k Key) (found Key, listed bool) {
	if have, ok := r.keys[k.Hash]; ok {
		return have, true
	}
	if before, ok := r.bans[k.Subject]; ok && k.Issued < before {
		k.Standing, k.Since = Revoked, before
	}
	return k, false
}

// Has reports whether a bearer has a key or a ban.
func (r Roster) Has(b Subject) bool {
	for _, k := range r.keys {
		if k.Subject == b {
			return true
		}
	}
	_, banned := r.bans[b]
	return banned
}

// Banned reports whether a bearer was revoked and has no accepted key.
func (r Roster) Banned(b Subject) bool {
	if _, banned := r.bans[b]; !banned {
		return false
	}
	for _, k := range r.keys {
		if k.Subject == b && k.Standing == Accepted {
			return false
		}
	}
	return true
}

// Keys lists the keys in the order of CompareKeys.
func (r Roster) Keys() []Key { return sorted(r.keys, CompareKeys) }

// CompareKeys orders by role, name, time of issue and hash.
func CompareKeys(a, b Key) int {
	return cmp.Or(compareBearers(a.Subject, b.Subject), cmp.Compare(a.Issued, b.Issued), slices.Compare(a.Hash[:], b.Hash[:]))
}

func compareBearers(a, b Subject) int {
	return cmp.Or(cmp.Compare(a.Role, b.Role), cmp.Compare(a.Name, b.Name))
}

// AsCommand returns the command that turns the zero Roster into r.
func (r Roster) AsCommand() SetKeys {
	all := SetKeys{Keys: r.Keys(), Leaked: r.leaked}
	for _, b := range slices.SortedFunc(maps.Keys(r.bans), compareBearers) {
		all.Bans = append(all.Bans, Ban{b, r.bans[b]})
	}
	return all
}

func (r *Roster) code(c *coder) {
	version, all := r.version, r.AsCommand()
	c.uvarint(&version)
	all.code(c)
	if c.reading {
		*r = Roster{}.With(&all)
		r.version = version
	}
}

// With returns the Roster that results from applying m to r.
func (r Roster) With(m *SetKeys) Roster {
	next := Roster{
		version: r.version + 1,
		leaked:  cmp.Or(m.Leaked, r.leaked),
		keys:    cloneMap(r.keys),
		bans:    cloneMap(r.bans),
	}

	for _, k := range m.Keys {
		if next.keys[k.Hash].Standing != Revoked {
			next.keys[k.Hash] = k
		}
	}

	for _, b := range m.Bans {
		next.bans[b.Subject] = max(next.bans[b.Subject], b.Before)
	}

	return next
}

// SetKeys changes the Roster. A revoked key stays revoked. A ban also deletes the tokens that its
// bearer issued.
type SetKeys struct {
	Keys   []Key
	Bans   []Ban
	Leaked KeyHash // SHA-256 of the key ID of the authority whose key a departed machine holds; zero: unchanged
}

func (*SetKeys) Kind() Kind { return KindSetKeys }

func (m *SetKeys) code(c *coder) {
	list(c, &m.Keys, MaxListItems, 37, func(k *Key) { k.code(c) })
	list(c, &m.Bans, MaxListItems, 3, func(b *Ban) {
		b.Subject.code(c)
		c.varint(&b.Before)
	})
	c.fixed(m.Leaked[:])
}

func (m *SetKeys) apply(s *State, _ uint64) Result {
	next := s.roster.With(m)
	if len(next.keys)+len(next.bans) > MaxKeys {
		return refuse(rpc.ErrFull, "%d keys", MaxKeys)
	}
	for _, b := range m.Bans {
		maps.DeleteFunc(s.Tokens.byHash, func(_ TokenHash, t Token) bool { return t.Issuer == b.String() })
	}
	s.roster = next
	s.metadataVersion++
	return Result{}
}
