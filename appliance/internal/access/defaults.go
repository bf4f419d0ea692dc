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

// defaultsDir has a file for each group at a node, with the volumes whose rules were never set.
// Nearly all volumes are of that kind, so a new machine does not rewrite the rules of the others.
// Rules that were set stay in rulesFile, where older releases find them.
const defaultsDir = "defaults"

// isDefault reports whether the record was copied from a gateway that has no rules for the volume,
// and was not changed since.
func (rec record) isDefault() bool {
	return !rec.from.Group.IsZero() && rec.from.Revision == 0 && rec.rules.Revision == 1 && rec.rules.open() && !rec.rules.ReadOnly
}

// loadDefaults adds the volumes in defaultsDir that the rules file does not have.
func (t *Table) loadDefaults() error {
	dir := filepath.Join(t.dir, defaultsDir)
	files, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("access rules: %w", err)
	}

	for _, f := range files {
		if _, err := ident.ParseUUID(strings.TrimSuffix(f.Name(), ".json")); err != nil {
			continue // a temporary file
		}
		records, err := load(recordfile.File(filepath.Join(dir, f.Name())), recordfile.File.Read, t.key)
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
	dir := filepath.Join(t.dir, defaultsDir)
	if err := t.files.MkdirAll(dir); err != nil {
		return fmt.Errorf("access rules: %w", err)
	}

	next := maps.Clone(records)
	for key := range t.mu.ofGroup[group] {
		if !t.mu.inRulesFile[key] {
			next[key] = t.mu.records[key]
		}
	}

	if err := t.save(recordfile.File(filepath.Join(dir, group.String()+".json")), next); err != nil {
		return err
	}

	t.addLocked(records)
	return nil
}
