package restoremachine

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// pinNote starts the note of the pin of a restore.
const pinNote = "restore of machine "

// pinID derives the ID of a pin, so that pinning can be repeated.
func (s *Service) pinID(uuid string, p ident.Point) ident.UUID {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %s %d %x", s.proc.CertName, uuid, uint64(p.End), p.Digest[:]))
	return ident.UUID(sum[:16])
}

// pin keeps the point of a restore until sweepPins finds that no request and no record needs it.
func (s *Service) pin(ctx context.Context, r record) error {
	s.pinning.Lock()
	defer s.pinning.Unlock()
	if err := s.pins.ForClones().Pin(ctx, s.pinID(r.Target.UUID, r.Point), r.Point, pinNote+r.Machine); err != nil {
		return fmt.Errorf("keeping point %s for the restore: %w", r.end(), apierr.FromCluster(err))
	}
	return nil
}

// NeedsPin reports whether a restore that is unfinished or unverified uses a pin.
func (s *Service) NeedsPin(id ident.UUID) bool { return s.writesFrom(id) || s.protections.NeedsPin(id) }

// writesFrom reports whether a request or the record of an unfinished restore uses a pin.
func (s *Service) writesFrom(id ident.UUID) bool {
	if _, ok := s.requested.Load(id); ok {
		return true
	}
	for _, uuid := range s.unfinished.all() {
		if r, err := s.read(uuid); err == nil && s.pinID(uuid, r.Point) == id {
			return true
		}
	}
	return false
}

// sweepPins releases the pins of the restores that have ended, if there may be any.
func (s *Service) sweepPins(ctx context.Context) {
	s.pinning.Lock()
	defer s.pinning.Unlock()
	if !s.sweepDue.Swap(false) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()
	if !s.releasePins(ctx) {
		s.sweepDue.Store(true)
	}
}

// releasePins reports whether all pins of restores are now either released or known to be in use.
func (s *Service) releasePins(ctx context.Context) (settled bool) {
	c, err := s.groups.Cluster.Up()
	if err != nil || c.Outage() != nil {
		return false
	}

	calls := rpc.NewPointsClient(c.Conn)
	list, err := calls.Pins(ctx, &rpc.PinsRequest{})
	settled = err == nil
	for _, p := range list.GetPins() {
		id, _ := rpc.ToUUID(p.GetId()) // the cluster has checked it, and the point
		if !strings.HasPrefix(p.GetNote(), pinNote) || s.writesFrom(id) {
			continue
		}
		if !s.protections.NeedsPin(id) && s.mayRelease(ctx, id, p) {
			_, err = calls.RemovePin(ctx, &rpc.RemovePinRequest{Id: id[:], Force: true})
			settled = settled && err == nil
		} else {
			settled = false
		}
	}

	return settled
}

// mayRelease decides about a pin that no readable record names. It stays while a damaged record or
// the machine's mark may need it. The holder of a group also releases the pins of a gateway that is
// down.
func (s *Service) mayRelease(ctx context.Context, id ident.UUID, p *rpc.Pin) bool {
	point, _ := rpc.ToPoint(p.GetPoint())
	for _, uuid := range s.unfinished.all() {
		if _, err := s.read(uuid); err != nil && !errors.Is(err, os.ErrNotExist) && s.pinID(uuid, point) == id {
			return false
		}
	}

	self := s.proc.CertName
	if _, owner, _ := strings.Cut(p.GetOwner(), "/"); owner != self {
		st, _, _ := s.groups.Cluster.Latest()
		if cluster.GroupByID(st, point.Group.String()).GetGatewayName() != self || !describe.GatewayIsDown(st, owner) {
			return false
		}
	}

	m, err := s.groups.Cluster.MachineRecord(ctx, point.Group)
	if err != nil {
		return errors.Is(err, rpc.ErrTooOld) || errors.Is(err, api.ErrNotFound)
	}
	return m.GetWriter().GetPoint() != record{Point: point}.end()
}
