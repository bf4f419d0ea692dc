package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// groupsDir has a file for each group at a node, with the rules and settings that its gateway has
// sent. They are separate from the rules of the node's clones, which an operator may change without
// affecting the group.
const groupsDir = "groups"

func (t *Table) groupFile(group ident.UUID) string {
	return filepath.Join(t.dir, groupsDir, group.String())
}

// CompareVersions orders two copies of a group's settings by their age, oldest first.
func CompareVersions(a, b *rpc.SetAccessRequest) int {
	return cmp.Or(cmp.Compare(a.GetTerm(), b.GetTerm()), cmp.Compare(a.GetSequence(), b.GetSequence()))
}

// StoreGroup durably keeps the request of a group's holder for the group's next gateway, unless a
// later request has overtaken it, or its rules are outdated.
func (t *Table) StoreGroup(group ident.UUID, r *rpc.SetAccessRequest) error {
	t.storingGroup.Lock()
	defer t.storingGroup.Unlock()

	if outdated, err := t.outdatedLocked(group, r); outdated || err != nil {
		return err
	}
	return t.storeGroupLocked(group, r)
}

// StoreAndCopy is like StoreGroup, and also applies the rules to this node's clones, as copyRules
// describes. volumes are those of the request. It returns the names of the updated volumes.
func (t *Table) StoreAndCopy(ctx context.Context, group, gateway ident.UUID, r *rpc.SetAccessRequest,
	volumes []Volume) (changed []string, _ error) {
	changed, cut, err := t.storeAndCopy(group, gateway, r, volumes)
	if err != nil {
		return nil, err
	}
	return changed, t.waitForEnd(ctx, cut)
}

func (t *Table) storeAndCopy(group, gateway ident.UUID, r *rpc.SetAccessRequest,
	volumes []Volume) (changed []string, cut []uint64, _ error) {
	t.storingGroup.Lock()
	defer t.storingGroup.Unlock()

	if outdated, err := t.outdatedLocked(group, r); outdated || err != nil {
		return nil, nil, err
	}

	changed, cut, err := t.copyRules(group, gateway, volumes)
	if err != nil {
		return nil, nil, err
	}
	return changed, cut, t.storeGroupLocked(group, r)
}

// outdatedLocked reports whether the stored rules are from a later term than the last one in which
// the request's gateway wrote to the group. This happens during a failback: the returning gateway
// holds the group again, but loads the newer rules only when it reopens the group. A file that
// cannot be read may have such rules, so it is an error. The caller holds storingGroup.
func (t *Table) outdatedLocked(group ident.UUID, r *rpc.SetAccessRequest) (bool, error) {
	if r.LastTerm == nil {
		return false, nil
	}

	stored, err := t.readGroup(group)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return false, fmt.Errorf("checking for newer access rules: %w", err)
	}
	return stored.GetTerm() > r.GetLastTerm(), nil
}

// storeGroupLocked needs storingGroup.
func (t *Table) storeGroupLocked(group ident.UUID, r *rpc.SetAccessRequest) error {
	tooLong := func(v *rpc.VolumeAccess) bool {
		return max(len(v.Hosts), len(v.Initiators), len(v.Tls), len(v.Users)) > entriesMax
	}

	if len(r.GetVolumes()) > copiesMax || slices.ContainsFunc(r.GetVolumes(), tooLong) {
		return fmt.Errorf("%w: a group may have %d volumes with %d rules of each kind", ErrRule, copiesMax, entriesMax)
	}

	old, _ := t.readGroup(group) // a damaged file is replaced
	next := proto.CloneOf(r)
	next.LastTerm = nil // it is needed only by outdatedLocked, and is not stored

	for _, v := range next.Volumes {
		if len(v.Author) == 0 {
			v.Author = r.GetGateway()
		}
	}

	if next.Term == 0 && old != nil {
		next = withRules(old, next.Volumes)
	}
	if old != nil && next.Term == old.Term && next.Sequence <= old.Sequence {
		return nil
	}

	plain, err := proto.Marshal(next)
	if err != nil {
		return err
	}

	encrypted, err := encrypt(t.key, label(group, "group", ""), Secret(plain))
	if err != nil {
		return err
	}
	if err := t.files.MkdirAll(filepath.Join(t.dir, groupsDir)); err != nil {
		return err
	}
	return t.files.Replace(t.groupFile(group), encrypted)
}

// withRules returns a copy of stored with the rules of a request that has no version. As in copyRules,
// rules that were never set replace nothing.
func withRules(stored *rpc.SetAccessRequest, volumes []*rpc.VolumeAccess) *rpc.SetAccessRequest {
	next := proto.CloneOf(stored)
	index := make(map[string]int)
	for i, v := range next.Volumes {
		index[string(v.Volume)] = i
	}

	for _, v := range volumes {
		i, known := index[string(v.Volume)]
		if known && v.Revision > 0 {
			next.Volumes[i] = v
		} else if !known && len(next.Volumes) < copiesMax {
			next.Volumes = append(next.Volumes, v)
		}
	}

	if !proto.Equal(next, stored) {
		next.Sequence++
	}
	return next
}

func (t *Table) readGroup(group ident.UUID) (*rpc.SetAccessRequest, error) {
	encrypted, err := os.ReadFile(t.groupFile(group))
	if err != nil {
		return nil, err
	}

	stored := new(rpc.SetAccessRequest)
	plain, err := decrypt(t.key, label(group, "group", ""), encrypted)
	if err == nil {
		err = proto.Unmarshal([]byte(plain), stored)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrDamaged, t.groupFile(group), err)
	}
	return stored, nil
}

// LoadGroup returns what StoreGroup has kept. Where that lacks the rules of one of the given
// volumes, it adds those of the clones, because a gateway may have been lost before the
// node was upgraded. The error is ErrDamaged if the group's file is.
func (t *Table) LoadGroup(group ident.UUID, volumes []ident.UUID) (*rpc.SetAccessRequest, error) {
	stored, err := t.readGroup(group)
	if errors.Is(err, os.ErrNotExist) {
		stored, err = new(rpc.SetAccessRequest), nil
	}
	if err != nil {
		return nil, err
	}

	hasRules := make(map[string]bool)
	for _, v := range stored.Volumes {
		hasRules[string(v.Volume)] = v.Revision > 0
	}

	t.mu.Lock()
	defer t.mu.Unlock()

	var copied []*rpc.VolumeAccess
	for _, id := range volumes {
		rec := t.mu.records[Key(group, id)]
		if rec.from.Group == group && !hasRules[string(id[:])] {
			rec.rules.Revision = rec.from.Revision
			rec.rules = rec.rules.Confirmed() // the reach of this node may be wider than the gateway's
			copied = append(copied, Volume{id, rec.name, rec.rules, rec.from.Gateway}.ToWire())
		}
	}

	return withRules(stored, copied), nil
}
