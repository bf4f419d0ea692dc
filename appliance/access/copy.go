package access

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"

	"github.com/weirstor/weir/intercept/ident"
)

// copiesMax is the number of volumes of one group, deleted ones too, whose rules a node keeps.
const copiesMax = 16384

// Volume is a volume with its rules.
type Volume struct {
	ID    ident.UUID
	Name  string
	Rules Rules
}

// origin says which rules of a gateway a node took last.
type origin struct {
	Group    ident.UUID `json:"group"`
	Gateway  ident.UUID `json:"gateway"`
	Revision uint64     `json:"revision"`
}

// OpenCopy is Open for a cluster node, which gets the rules from gateways and knows volumes by Key. A volume that it was told
// nothing of is open and shared: it may be that of a cluster file system.
func OpenCopy(dir string) (*Table, error) {
	t, err := Open(dir)
	if err == nil {
		t.unset.Sharing = true
	}
	return t, err
}

// Key names a volume at a node. Gateways choose the IDs of volumes, and one must not set rules for another's by choosing the same.
func Key(group, volume ident.UUID) ident.UUID {
	sum := sha256.Sum256(append(group[:], volume[:]...))
	return ident.UUID(sum[:16])
}

// Volumes lists those whose rules were ever set, deleted ones too; the caller owns the result.
func (t *Table) Volumes() []Volume {
	t.mu.Lock()
	defer t.mu.Unlock()
	var out []Volume
	for _, id := range sortedIDs(t.mu.records) {
		out = append(out, Volume{id, t.mu.records[id].name, t.mu.records[id].rules.clone()})
	}
	return out
}

// Copy takes the rules that a gateway has for volumes of a group, as durably as Set, and returns the names of those that were news.
// Rules that it has taken before do not undo a later Set. Nor do rules that were never set replace any: a gateway that has
// taken a group over begins with none. ErrRule has changed nothing.
func (t *Table) Copy(ctx context.Context, group, gateway ident.UUID, volumes []Volume) (changed []string, err error) {
	t.mu.Lock()
	news, err := t.newsLocked(group, gateway, volumes)
	if err == nil && len(news) > 0 {
		err = t.writeLocked(news)
	}
	if err != nil {
		t.mu.Unlock()
		return nil, err
	}
	var cut []uint64
	for _, key := range sortedIDs(news) {
		rec := news[key]
		changed, cut = append(changed, rec.name), append(cut, t.cutLocked(key, &rec.rules)...)
	}
	t.mu.Unlock()
	return changed, t.gone(ctx, cut)
}

func (t *Table) newsLocked(group, gateway ident.UUID, volumes []Volume) (map[ident.UUID]record, error) {
	news, count := make(map[ident.UUID]record), 0
	for rec := range maps.Values(t.mu.records) {
		if rec.from.Group == group {
			count++
		}
	}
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
		r.Revision = old.rules.Revision + 1
		news[key] = record{v.Name, r, from}
	}
	return news, nil
}
