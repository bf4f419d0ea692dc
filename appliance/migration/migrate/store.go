package migrate

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/durable/recordfile"
)

// Store keeps one migration in a record.
type Store struct {
	files durable.Files
	file  recordfile.File
}

// NewStore returns a store in dir, which must exist before Save is called.
func NewStore(files durable.Files, dir string) Store {
	return Store{files, recordfile.File(filepath.Join(dir, "migration.json"))}
}

// Load returns the migration, or nil if there never was one. repaired receives a message about each
// damaged file.
func (s Store) Load(repaired func(text string)) (*Migration, error) {
	b, err := s.file.Load(s.files, repaired)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("migration: %w", err)
	}

	var m Migration
	if err := json.Unmarshal(b, &m); err != nil {
		return nil, fmt.Errorf("migration: %s is damaged: %w", s.file, err)
	}
	return &m, nil
}

// Save replaces the migration; it is on stable storage on return.
func (s Store) Save(m *Migration) error {
	if err := s.file.Write(s.files, m); err != nil {
		return fmt.Errorf("migration: %w", err)
	}
	return nil
}

// Remove durably removes the migration, if there is one.
func (s Store) Remove() error { return s.file.Remove(s.files) }
