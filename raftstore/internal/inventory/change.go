package inventory

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
)

const (
	formerMax = 4
	noteMax   = 4 << 10

	// reportedMax limits the part of a record that gateways write, so that they cannot leave a
	// failover without space for its place.
	reportedMax = meta.MaxInventoryBytes / 4
)

// Change returns the command that replaces the record of a group's machine. It adds the fields that
// the cluster maintains, and does not modify next. The error is rpc.ErrExists if next is based on
// an outdated version.
func Change(s *meta.State, id ident.GroupID, next *rpc.MachineRecord, now time.Time) (*meta.ChangeMachine, error) {
	g, err := s.Group(id)
	if err != nil {
		return nil, err
	}
	return change(s, g, next, true, now)
}

// change is like Change. Without keepFormer, a live place that ends is forgotten.
func change(s *meta.State, g meta.Group, next *rpc.MachineRecord, keepFormer bool, now time.Time) (*meta.ChangeMachine, error) {
	old := s.MachineRecord(g.ID)
	if next.GetVersion() != old.GetVersion() {
		return nil, fmt.Errorf("%w: another version of the record of group %s", rpc.ErrExists, g.Name)
	}
	if !slices.Contains([]string{"", "vm", "server", "other"}, next.GetKind()) {
		return nil, fmt.Errorf("%w: kind of machine %.32q", rpc.ErrBadRequest, next.GetKind())
	}

	next = proto.CloneOf(next)
	next.Name = old.GetName()
	if old == nil {
		next.Name = chooseName(s, g)
	}
	if next.Home == nil {
		next.Home = &rpc.MachineHome{Gateway: g.GatewayName}
	}

	// The disks of a place that has become the home are the volumes, and no outdated copy.
	was := old.GetLive()
	isHome := next.Live == nil && was.GetGateway() != "" && was.GetGateway() == next.Home.GetGateway()
	if keepFormer && !isHome && !SamePlace(was, next.Live) && (len(was.GetDisks()) > 0 || was.GetClone() != "") {
		next.Former = append(next.Former, was)
	}

	for len(next.Former) > formerMax {
		i := max(slices.IndexFunc(next.Former, func(p *rpc.MachinePlace) bool { return !p.GetRunning() }), 0)
		next.Former = slices.Delete(next.Former, i, i+1)
	}

	if err := dateSightings(old, next, now); err != nil {
		return nil, err
	}

	if _, err := Encode(&rpc.MachineRecord{
		Identity:  next.Identity,
		Home:      next.Home,
		Sightings: next.Sightings,
		Writer:    next.Writer,
	}, reportedMax); err != nil {
		return nil, err
	}

	data, err := Encode(next, meta.MaxInventoryBytes)
	return &meta.ChangeMachine{Group: g.ID, Term: g.Term, Version: old.GetVersion(), Record: data}, err
}

// SamePlace reports whether a and b describe the same copy of a machine, or are both nil.
func SamePlace(a, b *rpc.MachinePlace) bool {
	return (a == nil) == (b == nil) && a.GetSince() == b.GetSince()
}

// dateSightings checks the sightings of next, and sets their times.
func dateSightings(old, next *rpc.MachineRecord, now time.Time) error {
	for _, seen := range next.Sightings {
		known := slices.Contains([]string{rpc.SightingProtected, rpc.SightingRunning, rpc.SightingPaused, rpc.SightingOff, rpc.SightingLeft}, seen.GetState())
		if !known || len(seen.GetNote()) > noteMax || next.SightingBy(seen.GetGateway()) != seen {
			return fmt.Errorf("%w: the sighting by gateway %.64q is repeated, too long, or has an unknown state", rpc.ErrBadRequest, seen.GetGateway())
		}
		seen.Since = now.UnixNano()
		if was := old.SightingBy(seen.GetGateway()); was.GetState() == seen.GetState() {
			seen.Since = was.GetSince()
		}
	}
	return nil
}

// chooseName returns the name of a group's machine. That is the group's name unless another machine
// has it, or every gateway has such a group.
func chooseName(s *meta.State, g meta.Group) string {
	taken := map[string]bool{"": true, "main": true}
	for _, other := range s.Groups() {
		m := s.MachineRecord(other.ID)
		if replaced := other.GatewayName == g.GatewayName && other.Name == g.Name && m.GetLive() == nil; !replaced {
			taken[m.GetName()] = true
		}
	}

	name := g.Name
	if taken[name] {
		name = g.GatewayName + "-" + g.Name
	}

	for n := 2; taken[name]; n++ {
		name = fmt.Sprint(g.GatewayName, "-", g.Name, "-", n)
	}

	return name
}

// Encode returns the stored form of a record, or rpc.ErrBadRequest if that has more than limit
// bytes.
func Encode(record proto.Message, limit int) (string, error) {
	data, err := proto.Marshal(record)
	if err != nil {
		return "", fmt.Errorf("%w: %w", rpc.ErrBadRequest, err)
	}
	if len(data) > limit {
		return "", fmt.Errorf("%w: a record of %d bytes, at most %d", rpc.ErrBadRequest, len(data), limit)
	}
	return string(data), nil
}
