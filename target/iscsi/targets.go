package iscsi

import (
	"errors"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstor/weir/target"
)

// ErrUnknownTarget is returned by Targets.Target for a name that it does not serve.
var ErrUnknownTarget = errors.New("no such target")

// namePrefix is the prefix of all target names (RFC 7143, section 4.2.7.3).
const namePrefix = "iqn.2026-11.io.weir:"

// IQN returns the target name of a volume.
func IQN(volume string) string { return namePrefix + volume }

// VolumeOf is the inverse of IQN. The prefix is matched case-insensitively (RFC 7143, section
// 4.2.7.1), and the volume name is returned unchanged.
func VolumeOf(iqn string) (string, bool) {
	if len(iqn) <= len(namePrefix) || !strings.EqualFold(iqn[:len(namePrefix)], namePrefix) {
		return "", false
	}
	return iqn[len(namePrefix):], true
}

// GenerationMark precedes the number at the end of a target name that has a generation.
const GenerationMark = ":gen:"

// WithGeneration returns a further name for the target iqn, or iqn itself for generation 0. By the
// name that it uses, an initiator shows when it was configured.
func WithGeneration(iqn string, generation int) string {
	if generation == 0 {
		return iqn
	}
	return iqn + GenerationMark + strconv.Itoa(generation)
}

// CutGeneration is the inverse of WithGeneration.
func CutGeneration(name string) (iqn string, generation int) {
	iqn, digits, found := strings.CutLast(name, GenerationMark)
	if !found {
		return name, 0
	}
	n, err := strconv.ParseUint(digits, 10, 31)
	if err != nil || WithGeneration(iqn, int(n)) != name {
		return name, 0
	}
	return iqn, int(n)
}

// Targets provides the volumes that a Server serves. Its methods are called concurrently.
type Targets interface {
	// Target returns the device for the target named iqn. It must keep returning the same Device
	// value for the same volume, because reservations and unit attentions are tied to that value.
	Target(iqn string) (target.Device, TargetInfo, error)
	// List returns the targets that discovery reports.
	List() []TargetInfo
}

// TargetInfo describes a target.
type TargetInfo struct {
	IQN       string   // target name, as returned by the function IQN
	Unit      string   // unique iSCSI name of the logical unit; IQN if empty
	Alias     string   // human-readable name; the volume name
	Serial    string   // unit serial number (VPD page 80); the hexadecimal ID if empty
	ID        [16]byte // permanent identifier of the volume (VPD page 83)
	Owner     [16]byte // identifies the owner for Options.Attach; not sent to initiators
	Removable bool     // the medium can be ejected
	Access    Access

	// Generation is that of the name which was looked up, for Options.Attach. IQN has none, so that
	// the sessions of all generations share one logical unit.
	Generation int

	// AtomicMax is the largest WriteAt, in bytes, that the device keeps atomic across a loss of
	// power. If it is 0, WRITE ATOMIC is not offered.
	AtomicMax int
}

// Access controls who may log in. The zero value admits everyone.
type Access struct {
	Initiators []string       // iSCSI names that may log in; empty: all
	Hosts      []netip.Prefix // addresses from which initiators may log in; empty: all
	Users      []Credential   // accepted CHAP users; empty: no authentication
	Mutual     *Credential    // the target's own credential for mutual CHAP
	Exclusive  bool           // refuse a second initiator name while one is logged in
	ReadOnly   []string       // iSCSI names for which the volume is write-protected

	// Hidden leaves the target out of a discovery, unless the initiator has authenticated as one of
	// Users, or Options.SeesHidden accepts it.
	Hidden bool
}

// Credential is a CHAP name and secret.
type Credential struct{ Name, Secret string }

// String hides the secret.
func (c Credential) String() string { return c.Name }

// GoString hides the secret.
func (c Credential) GoString() string { return c.Name }

// usersOfTargets returns the access rules of all targets that have CHAP users.
func (s *Server) usersOfTargets() []Access {
	var out []Access
	for _, t := range s.targets.List() {
		if len(t.Access.Users) > 0 {
			out = append(out, t.Access)
		}
	}
	return out
}

func (a Access) allows(initiator string) bool {
	return len(a.Initiators) == 0 || containsName(a.Initiators, initiator)
}

func containsName(names []string, name string) bool {
	return slices.ContainsFunc(names, func(n string) bool { return strings.EqualFold(n, name) })
}

func (a Access) secret(user string) (string, bool) {
	for _, u := range a.Users {
		if u.Name == user {
			return u.Secret, true
		}
	}
	return "", false
}
