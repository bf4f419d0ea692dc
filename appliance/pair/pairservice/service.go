package pairservice

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/appliance/pair"
)

// Service implements admin.Pair.
type Service struct {
	supervisor *pair.Supervisor
}

// NewService returns the service of a supervisor. Without one, as in weir up and at a provider
// node, it refuses all calls.
func NewService(supervisor *pair.Supervisor) *Service { return &Service{supervisor} }

var errRole = api.Advise(api.Unsupported(errors.New("only weir gateway can belong to a pair, because a pair needs a provider that outlives either gateway")),
	"run a provider node on another machine, and a gateway on each of the two machines of the pair")

// Status returns the state of the pair, or nil for a gateway that has neither a pair nor a service
// address.
func (s *Service) Status() *api.Pair {
	if p, err := s.Pair(); err == nil && p.Address != "" {
		return &p
	}
	return nil
}

// Pair implements admin.Pair.
func (s *Service) Pair() (api.Pair, error) {
	if s.supervisor == nil {
		return api.Pair{}, errRole
	}
	return s.supervisor.Status(), nil
}

// InitPair implements admin.Pair.
func (s *Service) InitPair(ctx context.Context, in api.PairInit) (api.PairToken, error) {
	if s.supervisor == nil {
		return api.PairToken{}, errRole
	}
	return s.supervisor.Init(ctx, in, "")
}

// SwitchPair implements admin.Pair.
func (s *Service) SwitchPair(context.Context) (api.Pair, error) {
	before, err := s.Pair()
	if err != nil {
		return before, err
	}
	return before, s.supervisor.Switch()
}

// VerifyPair implements admin.Pair.
func (s *Service) VerifyPair(ctx context.Context, report func(api.Progress)) (api.PairVerification, error) {
	if s.supervisor == nil {
		return api.PairVerification{}, errRole
	}
	return s.supervisor.Verify(ctx, report)
}

// RemovePair implements admin.Pair.
func (s *Service) RemovePair(_ context.Context, in api.PairRemove) (api.Pair, error) {
	if s.supervisor == nil {
		return api.Pair{}, errRole
	}
	if err := s.supervisor.Remove(in.ReleaseAddress); err != nil {
		return api.Pair{}, err
	}
	return s.Pair()
}

// ForcePair implements admin.Pair.
func (s *Service) ForcePair(ctx context.Context, in api.PairForce) (api.Pair, error) {
	if s.supervisor == nil {
		return api.Pair{}, errRole
	}

	if !in.PartnerIsOff {
		return api.Pair{}, api.At("partner_is_off", api.Advise(fmt.Errorf("%w: if the other gateway is still running, both would acknowledge writes", api.ErrInvalid),
			"power it off, and confirm that"))
	}

	who := auth.From(ctx)
	if err := s.supervisor.Force(api.AuditEntry{
		Who:    who.Name,
		Role:   string(who.Role),
		Via:    who.Via,
		From:   who.Address,
		Action: "forcePair",
		Target: "/pair/force",
	}); err != nil {
		return api.Pair{}, err
	}

	return s.Pair()
}
