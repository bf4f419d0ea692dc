package migration

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/migration/migrate"
)

// CloseMigration implements admin.Migrations.
func (s *Migrator) CloseMigration(ctx context.Context, group string) (api.Migration, error) {
	x, err := s.find(group)
	if err != nil {
		return api.Migration{}, err
	}
	if err := x.close(); err != nil {
		return api.Migration{}, err
	}
	x.g.Event("info", "migration.closed", "the migration of group "+x.g.Name+" was closed; its data needs no protection from Weir")
	return x.show(ctx)
}

func (x *migration) close() error {
	moved := x.g.Moved() // this takes the lock of the gate, which calls unfinished
	x.mu.Lock()
	defer x.mu.Unlock()

	if !moved || x.m == nil || x.m.State != migrate.Done {
		return fmt.Errorf("%w: group %s has no finished migration to close", api.ErrConflict, x.g.Name)
	}

	m := *x.m
	m.Closed = true
	if err := x.store.Save(&m); err != nil {
		return err
	}

	x.setLocked(&m)
	return nil
}
