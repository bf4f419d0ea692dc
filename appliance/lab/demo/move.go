package demo

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/weirstor/weir/admin/api"
)

// move is the third part. It cuts over to the standby disk directly after further writes, and
// checks that the released disk has them.
func (d *demo) move(ctx context.Context) error {
	d.say("\n3. Move\n")
	d.say("The host writes again and detaches. A cutover sends the last writes, makes the")
	d.say("volume read-only, and releases the standby disk as an ordinary raw image.\n")

	migrations := d.system.API().Migrations
	if _, err := migrations.StartMigration(ctx, api.DefaultGroup, api.MigrationStart{}); err != nil {
		return fmt.Errorf("starting the migration: %w", err)
	}

	// Nothing waits for the standby disk here, because that is the job of the cutover.
	batch := d.round(rand.New(rand.NewPCG(3, 3)), d.usedBlocks())
	if err := d.attached(func() error { return d.send(ctx, batch) }); err != nil {
		return fmt.Errorf("the last writes: %w", err)
	}
	d.fact("last writes", "%d blocks", len(batch))

	migration, err := migrations.Cutover(ctx, api.DefaultGroup, ignoreProgress)
	if err != nil {
		return fmt.Errorf("cutover: %w", err)
	}
	d.fact("downtime", "%.2f s", migration.Downtime)

	if err := d.compareDisk(); err != nil {
		return fmt.Errorf("after the cutover: %w", err)
	}
	d.fact("released disk", "equals what was written, byte by byte")

	// Otherwise the web interface would warn that the released disk is not protected.
	if _, err := migrations.CloseMigration(ctx, api.DefaultGroup); err != nil {
		return fmt.Errorf("closing the migration: %w", err)
	}
	return nil
}
