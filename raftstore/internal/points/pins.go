package points

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/internal/convert"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/replicate/rpc"
)

// noteBytesMax bounds what a pin says for people.
const noteBytesMax = 256

// AddPin implements rpc.PointsServer.
func (s *PointService) AddPin(ctx context.Context, r *rpc.AddPinRequest) (*rpc.AddPinReply, error) {
	id, err := rpc.ToUUID(r.GetPin().GetId())
	if err != nil {
		return nil, fmt.Errorf("pin: %w", err)
	}
	p, err := convert.ToPoint(r.GetPin().GetPoint())
	if err != nil {
		return nil, err
	}
	if len(r.GetPin().GetNote()) > noteBytesMax {
		return nil, fmt.Errorf("%w: note of %d bytes, at most %d", rpc.ErrBadRequest, len(r.GetPin().GetNote()), noteBytesMax)
	}
	if err := s.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}
	_, err = s.raft.Propose(&meta.AddPin{Pin: meta.Pin{ID: id, Point: p, Owner: port.Owner(port.Caller(ctx)), Note: r.GetPin().GetNote()}})
	return &rpc.AddPinReply{}, err
}

// RemovePin implements rpc.PointsServer.
func (s *PointService) RemovePin(ctx context.Context, r *rpc.RemovePinRequest) (*rpc.RemovePinReply, error) {
	id, err := rpc.ToUUID(r.GetId())
	if err != nil {
		return nil, fmt.Errorf("pin: %w", err)
	}
	if err := s.raft.Consistent(ctx); err != nil {
		return nil, err
	}
	me := port.Owner(port.Caller(ctx))
	for _, p := range consensus.View(s.raft, func(st *meta.State) []meta.Pin { return st.Pins.All() }) {
		if p.ID == id && p.Owner != me && !r.GetForce() {
			return nil, fmt.Errorf("%w: pin %s belongs to %s", rpc.ErrInUse, id, p.Owner)
		}
	}
	_, err = s.raft.Propose(&meta.RemovePin{ID: id})
	return &rpc.RemovePinReply{}, err
}

// Pins implements rpc.PointsServer.
func (s *PointService) Pins(ctx context.Context, r *rpc.PinsRequest) (*rpc.PinsReply, error) {
	if err := s.raft.Consistent(ctx); err != nil {
		return nil, err
	}
	me := port.Owner(port.Caller(ctx))
	reply := &rpc.PinsReply{}
	for _, p := range consensus.View(s.raft, func(st *meta.State) []meta.Pin { return st.Pins.All() }) {
		if r.GetOwn() && p.Owner != me {
			continue
		}
		reply.Pins = append(reply.Pins, &rpc.Pin{Id: p.ID[:], Point: rpc.FromPoint(p.Point), Owner: p.Owner, Note: p.Note})
	}
	return reply, nil
}
