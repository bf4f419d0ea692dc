package clones

import (
	"context"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/shell"
)

// faultsEvery is the interval at which changes in the health of the clones become events.
const faultsEvery = 2 * time.Second

// Health reports the first clone that is not served, has lost blocks or accepts no writes.
func (s *CloneManager) Health() api.Health {
	for _, c := range s.set.List() {
		err := c.Fault()
		switch {
		case c.Err() != nil:
			return api.Health{State: api.HealthDegraded, Reason: fmt.Sprintf("clone %s is not served: %v", c.Spec().Name, err),
				Action: "its data is kept; make the file available again and restart, or delete the clone with: weir clone delete " + shell.Word(c.Spec().Name)}
		case err != nil:
			return api.Health{State: api.HealthDegraded, Reason: fmt.Sprintf("clone %s: %v", c.Spec().Name, err),
				Action: "check the disk that holds the clone; a damaged block can be read again once a host has overwritten it"}
		}
	}
	return api.Health{State: api.HealthOK}
}

// Scrub checks all data that the clones hold, and describes each clone that has a fault.
func (s *CloneManager) Scrub(ctx context.Context, bytesPerSecond int64) (faults []string, err error) {
	err = s.set.Scrub(ctx, bytesPerSecond)
	for _, c := range s.set.List() {
		if fault := c.Fault(); fault != nil {
			faults = append(faults, fmt.Sprintf("clone %s: %v", c.Spec().Name, fault))
		}
	}
	return faults, err
}

// watchFaults publishes an event when a clone gets a fault, and when the fault ends.
func (s *CloneManager) watchFaults() {
	reported := map[ident.UUID]bool{}
	s.proc.Closers.Every("health of the clones", faultsEvery, func(context.Context) {
		faulty := map[ident.UUID]bool{}
		for _, c := range s.set.List() {
			err, id := c.Fault(), c.Spec().ID
			switch faulty[id] = err != nil; {
			case err != nil && !reported[id]:
				s.proc.Event("error", "clone.damaged", fmt.Sprintf("clone %s: %v", c.Spec().Name, err))
			case err == nil && reported[id]:
				s.proc.Event("info", "clone.repaired", fmt.Sprintf("the damaged blocks of clone %s have been overwritten", c.Spec().Name))
			}
		}
		reported = faulty
	})
}
