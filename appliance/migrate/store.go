package migrate

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/weirstor/weir/intercept/durable"
)

// Store keeps one migration in a file.
type Store struct{ path string }

// NewStore returns a store in dir, which must exist before Save is called.
func NewStore(dir string) Store { return Store{filepath.Join(dir, "migration.json")} }

// Load returns the migration, nil if there never was one.
func (s Store) Load() (*Migration, error) {
	b, err := os.ReadFile(s.path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("migration: %w", err)
	}
	var m Migration
	if err := json.Unmarshal(b, &m); err != nil {
		return nil, fmt.Errorf("migration: %s is damaged: %w", s.path, err)
	}
	return &m, nil
}

// Save replaces the migration; it is on stable storage on return.
func (s Store) Save(m *Migration) error {
	b, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return err
	}
	if err := durable.Replace(s.path, append(b, '\n')); err != nil {
		return fmt.Errorf("migration: %w", err)
	}
	return nil
}
