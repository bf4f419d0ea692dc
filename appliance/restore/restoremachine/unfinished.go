package restoremachine

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/restore/vmrestore"
	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/shell"
)

// index lists the UUIDs of the domains that may be half-written, so that a gate reads only the
// records of its own group. A damaged record of an unknown machine is listed under the zero ID. Its
// mutex is never held during I/O.
type index struct {
	mu      sync.Mutex
	byGroup map[ident.GroupID][]string
}

func (x *index) set(uuid string, id ident.GroupID) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.removeLocked(uuid)
	x.byGroup[id] = append(x.byGroup[id], uuid)
}

func (x *index) remove(uuid string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.removeLocked(uuid)
}

func (x *index) removeLocked(uuid string) {
	for id, list := range x.byGroup {
		x.byGroup[id] = slices.DeleteFunc(list, func(other string) bool { return other == uuid })
	}
}

func (x *index) of(id ident.GroupID) []string {
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.Clone(x.byGroup[id])
}

func (x *index) all() []string {
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.Concat(slices.Collect(maps.Values(x.byGroup))...)
}

// loadIndex fills the index at its first call. A gate may ask before Start.
func (s *Service) loadIndex() {
	s.loaded.Do(func() {
		for _, uuid := range s.recorded() {
			r, _ := s.read(uuid) // the worker reports an error
			s.unfinished.set(uuid, r.Point.Group)
		}
	})
}

// noteEnded records that a domain needs neither the gate nor a pin any more.
func (s *Service) noteEnded(uuid string) {
	s.unfinished.remove(uuid)
	s.sweepDue.Store(true)
}

// Unfinished reports to the gate of g the restores whose VMs may be half-written.
func (s *Service) Unfinished(g *group.Group) (ops []gate.Op) {
	if g.Diverged.Get() != nil { // a read-only group cannot finish a restore, and a failback must be able to replace it
		return nil
	}

	s.loadIndex()

	own := s.unfinished.of(g.Path.ID())
	for i, uuid := range append(own, s.unfinished.of(ident.GroupID{})...) {
		r, err := s.read(uuid)
		op := gate.Op{
			Kind:    gate.UnfinishedRestore,
			Subject: uuid,
			Target:  r.Target.Name,
			Advice:  r.advice("to finish the restore"),
		}

		if cause, failed := s.causes.Load(uuid); failed {
			op.Cause = cause.(string)
		}

		switch {
		case errors.Is(err, os.ErrNotExist):
			s.sweepDue.Store(true) // an operator has deleted it
			continue
		case err != nil && i < len(own):
			op.Advice = s.damageAdvice(uuid)
		case err != nil && g.Protector() != nil:
			op.Kind, op.Target, op.Advice = gate.UnfinishedCopy, uuid, s.damageAdvice(uuid)
		case r.ofServer() || r.Canceled || r.Point.Group != g.Path.ID():
			continue
		case !r.inPlace():
			op.Kind = gate.UnfinishedCopy
		}

		ops = append(ops, op)
	}

	return ops
}

func (s *Service) damageAdvice(uuid string) string {
	path := string(s.file(uuid))
	return api.Step("the record of the restore cannot be read, so repeat the restore; to give the restore up instead",
		shell.Join("rm", "-f", path, path+recordfile.BackupSuffix))
}

// workDamaged finds the machine of a record that cannot be read, and removes the record once its VM
// is known to be whole.
func (s *Service) workDamaged(ctx context.Context, uuid string, cause error) {
	s.proc.Event("error", "machine.restore_failed", fmt.Sprintf("the record of a restore cannot be read: %v. If the VM with the UUID %s is half-restored, "+
		"it cannot start; repeat the restore", cause, uuid))

	for _, g := range s.groups.Serving() {
		id := g.Path.ID()
		switch c, _ := s.vms.Source(g.Name); uuid {
		case hex.EncodeToString(id.UUID[:]): // a server
			s.remove(uuid)
			return
		case c.UUID:
			s.unfinished.set(uuid, id)
			r := record{Machine: g.Name, Target: vmrestore.Target{Libvirt: c.Libvirt, UUID: uuid}}
			s.pause(ctx, r, 0)
			s.removeWhenUnguarded(ctx, r)
			return
		}
	}
}
