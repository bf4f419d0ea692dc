package planrun

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/weirstor/weir/admin/api"
)

// runRecord holds the current record of a run and saves it. Changes that are made during a save
// share the next one, so the number of saves grows more slowly than the number of machines.
type runRecord struct {
	store Store

	mu      sync.Mutex
	run     api.Run
	changes int

	saving sync.Mutex
	saved  int   // the number of changes in the durable record
	err    error // of the save that has failed; no save follows it
}

func newRunRecord(store Store, run api.Run) *runRecord {
	return &runRecord{store: store, run: copyOf(run)}
}

// copyOf copies the parts of a run that the engine changes in place.
func copyOf(run api.Run) api.Run {
	run.Machines = slices.Clone(run.Machines)
	for i := range run.Machines {
		m := &run.Machines[i]
		m.Warnings, m.Results = slices.Clone(m.Warnings), slices.Clone(m.Results)
	}
	return run
}

func (r *runRecord) current() api.Run {
	run, _ := r.snapshot()
	return run
}

func (r *runRecord) snapshot() (run api.Run, changes int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return copyOf(r.run), r.changes
}

// note makes a change that becomes durable with the next save, and returns its number.
func (r *runRecord) note(change func(*api.Run)) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.run)
	r.changes++
	return r.changes
}

// save makes a change and returns when it is durable. It changes nothing once ctx has ended,
// because a failure that the interruption has caused must not become a result.
func (r *runRecord) save(ctx context.Context, change func(*api.Run)) error {
	if err := ctx.Err(); err != nil {
		return err
	}

	number := r.note(change)
	r.saving.Lock()
	defer r.saving.Unlock()

	if r.err != nil || r.saved >= number {
		return r.err
	}

	run, changes := r.snapshot()
	if err := r.store.Save(ctx, run); err != nil {
		r.err = fmt.Errorf("recording run %s: %w", run.ID, err)
		return r.err
	}

	r.saved = changes
	return nil
}
