package planrun

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/weirstor/weir/admin/api"
)

// journal holds the current record of a run and saves it. Changes that are made during a save share
// the next one, so the number of saves grows more slowly than the number of machines.
type journal struct {
	store Store

	mu      sync.Mutex
	run     api.Run
	changes int

	saving sync.Mutex
	saved  int   // the number of changes in the durable record
	err    error // of the save that has failed; no save follows it
}

func newJournal(store Store, run api.Run) *journal { return &journal{store: store, run: copyOf(run)} }

// copyOf copies the parts of a run that the engine changes in place.
func copyOf(run api.Run) api.Run {
	run.Machines = slices.Clone(run.Machines)
	for i := range run.Machines {
		m := &run.Machines[i]
		m.Warnings, m.Results = slices.Clone(m.Warnings), slices.Clone(m.Results)
	}
	return run
}

func (j *journal) current() api.Run {
	run, _ := j.snapshot()
	return run
}

func (j *journal) snapshot() (run api.Run, changes int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return copyOf(j.run), j.changes
}

// note makes a change that is saved with the next record, and returns its number.
func (j *journal) note(change func(*api.Run)) int {
	j.mu.Lock()
	defer j.mu.Unlock()
	change(&j.run)
	j.changes++
	return j.changes
}

// record makes a change and returns when it is durable. It changes nothing once ctx has ended,
// because a failure that the interruption has caused must not become a result.
func (j *journal) record(ctx context.Context, change func(*api.Run)) error {
	if err := ctx.Err(); err != nil {
		return err
	}

	number := j.note(change)
	j.saving.Lock()
	defer j.saving.Unlock()

	if j.err != nil || j.saved >= number {
		return j.err
	}

	run, changes := j.snapshot()
	if err := j.store.Save(ctx, run); err != nil {
		j.err = fmt.Errorf("recording run %s: %w", run.ID, err)
		return j.err
	}

	j.saved = changes
	return nil
}
