package access

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/intercept/ident"
)

// defaultsDir has a record for each group at a node, with the volumes whose rules were never set.
// Nearly all volumes are of that kind, so a new machine does not rewrite the rules of the others.
// Rules that were set are in rulesFile.
const defaultsDir = "defaults"

// isDefault reports whether the record was copied from a gateway that has no rules for the volume,
// and was not changed since.
func (rec record) isDefault() bool {
	return !rec.from.Group.IsZero() && rec.from.Revision == 0 && rec.rules.Revision == 1 && rec.rules.Empty() && !rec.rules.ReadOnly
}

func (t *Table) defaultsOf(group ident.UUID) recordfile.File {
	return recordfile.File(filepath.Join(t.dir, defaultsDir, group.String()+".json"))
}

// loadDefaults adds the volumes in defaultsDir that the rules file does not have.
func (t *Table) loadDefaults(repaired func(text string)) error {
	files, err := os.ReadDir(filepath.Join(t.dir, defaultsDir))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("access rules: %w", err)
	}

	// Either file of a record may be the only one that is left.
	groups := make(map[ident.UUID]bool)
	for _, f := range files {
		name := strings.TrimSuffix(f.Name(), recordfile.BackupSuffix)
		if group, err := ident.ParseUUID(strings.TrimSuffix(name, ".json")); err == nil { // other files are temporary
			groups[group] = true
		}
	}

	for group := range groups {
		records, err := load(t.defaultsOf(group), t.files, t.key, repaired)
		if err != nil {
			return err
		}
		maps.DeleteFunc(records, func(key ident.UUID, _ record) bool { return t.mu.inRulesFile[key] })
		t.addLocked(records)
	}

	return nil
}

// writeDefaultsLocked is like writeLocked for new volumes of a group whose rules were never set.
func (t *Table) writeDefaultsLocked(group ident.UUID, records map[ident.UUID]record) error {
	if err := t.files.MkdirAll(filepath.Join(t.dir, defaultsDir)); err != nil {
		return fmt.Errorf("access rules: %w", err)
	}

	next := maps.Clone(records)
	for key := range t.mu.ofGroup[group] {
		if !t.mu.inRulesFile[key] {
			next[key] = t.mu.records[key]
		}
	}

	if err := t.save(t.defaultsOf(group), next); err != nil {
		return err
	}

	t.addLocked(records)
	return nil
}
