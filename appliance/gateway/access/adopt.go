package access

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/shell"
)

// Withhold refuses all clients of a volume, its points and its clones as busy while on is set, or
// until Set is called. It is for the time in which a gateway has a group, but not yet its rules.
// The setting is not stored.
func (t *Table) Withhold(volume ident.UUID, on bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if on {
		t.mu.withheld[volume] = true
	} else {
		delete(t.mu.withheld, volume)
	}
}

// CloseUntilSet marks a volume whose rules are lost, until any rules are set, even empty ones. The
// mark is not stored.
func (t *Table) CloseUntilSet(volume ident.UUID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.rulesLost[volume] = true
	t.publishLossLocked(volume)
}

// RulesLost reports whether CloseUntilSet is in effect. It never waits for the disk, which the
// table's lock can do, so the status may call it.
func (t *Table) RulesLost(volume ident.UUID) bool {
	_, lost := t.lacksRules.Load(volume)
	return lost
}

// publishLossLocked must follow each change that affects rulesLostLocked.
func (t *Table) publishLossLocked(volume ident.UUID) {
	if t.rulesLostLocked(volume) {
		t.lacksRules.Store(volume, struct{}{})
	} else {
		t.lacksRules.Delete(volume)
	}
}

// DiscardWithheld durably removes the rules of those volumes that are withheld, because they are
// known to be outdated. Rules that were set since Withhold stay. The caller must call CloseUntilSet
// before it ends the withholding.
func (t *Table) DiscardWithheld(volumes []ident.UUID) error {
	t.mu.Lock()
	defer t.mu.Unlock()

	emptied := make(map[ident.UUID]record)
	for _, id := range volumes {
		if old := t.mu.records[id]; t.mu.withheld[id] && old.rules.Revision > 0 {
			emptied[id] = record{name: old.name}
		}
	}

	if len(emptied) == 0 {
		return nil
	}
	return t.writeLocked(emptied)
}

func (t *Table) rulesLostLocked(volume ident.UUID) bool {
	return t.mu.rulesLost[volume] && t.mu.records[volume].rules.Revision == 0
}

// RulesLostText explains the effect of CloseUntilSet.
func RulesLostText(volume string) string {
	set := "weir volume access set " + shell.Word(volume)
	return api.Steps(
		fmt.Sprintf("volume %s is closed to other computers and users, because the provider does not have its access rules", volume),
		api.Step("to admit a host by its address, run", set+" --host ADDRESS"),
		api.Step("or, to admit hosts by their CHAP user and secret, run", set+" --user USER=SECRET_FILE"),
		api.Step("or, to open it to every host, run", set+" --host "+api.AllHosts))
}

// Export returns a volume's rules for the nodes. known is false while CloseUntilSet is in effect.
func (t *Table) Export(id ident.UUID, name string) (v Volume, known bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	rec := t.mu.records[id]
	v = Volume{ID: id, Name: name, Rules: rec.rules.clone()}
	if rec.from.Revision == rec.rules.Revision {
		v.Author = rec.from.Gateway
	}
	return v, !t.rulesLostLocked(id)
}

// Adopt stores the rules that a group had at its previous gateway, as durably as Set. Each volume
// must name its author, and self is this gateway. Rules that this gateway already had do not undo
// its later changes, and rules that were never set replace nothing.
func (t *Table) Adopt(ctx context.Context, group, self ident.UUID, volumes []Volume) error {
	cut, err := t.adopt(group, self, volumes)
	if err != nil {
		return err
	}
	return t.waitForEnd(ctx, cut)
}

func (t *Table) adopt(group, self ident.UUID, volumes []Volume) (cut []uint64, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()

	news := make(map[ident.UUID]record)
	for _, v := range volumes {
		old := t.mu.records[v.ID]
		r := v.Rules.clone()
		from := origin{group, v.Author, r.Revision}

		// After the restore of an old backup, RecordReach may have reused the revision of later rules.
		moreExact := old.rules.Unconfirmed && !r.Empty()
		ownEarlier := v.Author == self && r.Revision <= old.rules.Revision && !moreExact
		if r.Revision == 0 || ownEarlier || old.from == from {
			continue
		}
		if err := r.normalize(); err != nil {
			return nil, fmt.Errorf("volume %s: %w", v.Name, err)
		}

		r.Revision = max(r.Revision, old.rules.Revision+1)
		news[v.ID] = record{v.Name, r, from}
	}

	if len(news) > 0 {
		if err := t.writeLocked(news); err != nil {
			return nil, err
		}
	}

	for _, v := range volumes {
		delete(t.mu.rulesLost, v.ID)
		t.publishLossLocked(v.ID)
	}

	for id, rec := range news {
		cut = append(cut, t.disconnectLocked(id, &rec.rules)...)
	}

	return cut, nil
}
