package access

import (
	"crypto/sha256"
	"fmt"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
)

// copiesMax limits the volumes per group, including deleted ones, for which a node keeps rules.
const copiesMax = 16384

// Volume is a volume with its rules.
type Volume struct {
	ID     ident.UUID
	Name   string
	Rules  Rules
	Author ident.UUID // the gateway at which the rules were set; zero for the one that has or sends them
}

// origin identifies the gateway and revision from which a volume's rules were last copied.
type origin struct {
	Group    ident.UUID `json:"group"`
	Gateway  ident.UUID `json:"gateway"`
	Revision uint64     `json:"revision"`
}

// OpenCopy is Open for a cluster node, which receives rules from gateways and identifies volumes by
// Key. A volume for which it has no rules is shared, because it may hold a cluster file system.
func OpenCopy(files durable.Files, dir string, repaired func(text string)) (*Table, error) {
	t, err := Open(files, dir, repaired)
	if err != nil {
		return nil, err
	}
	t.unset.Sharing = true
	return t, t.loadDefaults(repaired)
}

// Key returns the ID of a volume in a node's table. It includes the group, because gateways choose
// volume IDs and one gateway must not be able to set another's rules by choosing the same ID.
func Key(group, volume ident.UUID) ident.UUID {
	sum := sha256.Sum256(append(group[:], volume[:]...))
	return ident.UUID(sum[:16])
}

// Volumes lists the volumes whose rules were ever set, including deleted ones. The caller owns the
// result.
func (t *Table) Volumes() []Volume {
	t.mu.Lock()
	defer t.mu.Unlock()
	var out []Volume
	for _, id := range sortedIDs(t.mu.records) {
		out = append(out, Volume{ID: id, Name: t.mu.records[id].name, Rules: t.mu.records[id].rules.clone()})
	}
	return out
}

// copyRules stores a gateway's rules for the clones of a group, as durably as Set. It returns the
// names of the volumes that it updated, and the sessions that it has disconnected. It skips a
// revision that it has already copied, so that a repeated copy does not undo a later Set. Rules that
// were never set (revision 0) replace nothing, because an older gateway takes over a group without
// its rules. After ErrRule, nothing has changed.
func (t *Table) copyRules(group, gateway ident.UUID, volumes []Volume) (changed []string, cut []uint64, _ error) {
	t.mu.Lock()
	defer t.mu.Unlock()

	news, err := t.newsLocked(group, gateway, volumes)
	if err != nil || len(news) == 0 {
		return nil, nil, err
	}
	if err := t.writeCopiesLocked(group, news); err != nil {
		return nil, nil, err
	}

	for _, key := range sortedIDs(news) {
		rec := news[key]
		changed = append(changed, rec.name)
		cut = append(cut, t.disconnectLocked(key, &rec.rules)...)
	}
	return changed, cut, nil
}

// writeCopiesLocked writes only one file, so that a failure changes nothing.
func (t *Table) writeCopiesLocked(group ident.UUID, records map[ident.UUID]record) error {
	for _, rec := range records {
		if !rec.isDefault() {
			return t.writeLocked(records)
		}
	}
	return t.writeDefaultsLocked(group, records)
}

func (t *Table) newsLocked(group, gateway ident.UUID, volumes []Volume) (map[ident.UUID]record, error) {
	news, count := make(map[ident.UUID]record), len(t.mu.ofGroup[group])
	for _, v := range volumes {
		key, from := Key(group, v.ID), origin{group, gateway, v.Rules.Revision}
		old, known := t.mu.records[key]
		if known && (old.from == from || from.Revision == 0) {
			continue
		}

		if !known {
			if count++; count > copiesMax {
				return nil, fmt.Errorf("%w: a node keeps the rules of at most %d volumes of a group", ErrRule, copiesMax)
			}
		}

		r := v.Rules.clone()
		if err := r.normalize(); err != nil {
			return nil, fmt.Errorf("volume %s: %w", v.Name, err)
		}

		// The hosts of a clone are not those of the gateway, so only an operator's rule cuts them off.
		if old.rules.Unconfirmed && (r.Empty() || r.Unconfirmed) {
			r.Hosts, r.Unconfirmed = old.rules.Hosts, true
		}

		r.Revision = old.rules.Revision + 1
		news[key] = record{v.Name, r, from}
	}

	return news, nil
}
