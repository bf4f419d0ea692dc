package clones

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/clone"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/shell"
)

// faultsEvery is the interval at which changes in the health of the clones become events.
const faultsEvery = 2 * time.Second

// Health reports the first clone that is not served, has lost blocks, accepts no writes or has no
// space for its fill.
func (s *CloneManager) Health() api.Health {
	for _, c := range s.set.List() {
		err, lost := c.Fault(), lostRanges(c)
		filling, stalled := s.fills.state(c.Spec().Name)
		switch {
		case c.Err() != nil:
			return api.Health{
				State:  api.HealthDegraded,
				Reason: fmt.Sprintf("clone %s is not served: %v", c.Spec().Name, err),
				Action: "its data is kept; make the file available again and restart. Deleting the clone would discard what was written to it",
			}
		case err != nil:
			return api.Health{
				State:  api.HealthDegraded,
				Reason: fmt.Sprintf("clone %s: %v", c.Spec().Name, err),
				Action: "check the disk that holds the clone; a damaged block can be read again once a host has overwritten it",
			}
		case len(lost) > 0:
			return api.Health{
				State:  api.HealthDegraded,
				Reason: fmt.Sprintf("clone %s has lost blocks, because its point had no good copy of them: %s", c.Spec().Name, lost.Text()),
				Action: api.Step("restore the affected files in the machine; or, if the point has been repaired, copy the blocks again", "weir clone fill "+shell.Word(c.Spec().Name)),
			}
		case filling && errors.Is(stalled, target.ErrNoSpace):
			return api.Health{
				State:  api.HealthDegraded,
				Reason: fmt.Sprintf("clone %s cannot fill its disks: %v", c.Spec().Name, stalled),
				Action: "its machine can keep running; free some space, and the fill resumes within a minute",
			}
		}
	}

	return api.Health{State: api.HealthOK}
}

// lostRangesMax limits the lost ranges of one volume in a reply.
const lostRangesMax = 1024

func lostRanges(c *clone.Clone) (out api.VolumeRanges) {
	for _, d := range c.Devices() {
		lost := d.Lost()
		for _, r := range lost[:min(len(lost), lostRangesMax)] {
			out = append(out, api.VolumeRange{Volume: d.Spec().Name, Off: r.Off, Len: r.Len})
		}
	}
	return out
}

// reportFilled publishes the end of a fill. success describes one that has lost nothing.
func (s *CloneManager) reportFilled(c *clone.Clone, success string) {
	level, text := "info", success
	if lost := lostRanges(c); len(lost) > 0 {
		level, text = "error", "is filled, but these ranges are lost: "+lost.Text()
	}
	s.proc.Event(level, "clone.filled", "clone "+c.Spec().Name+" "+text)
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
