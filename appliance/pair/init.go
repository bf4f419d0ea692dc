package pair

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/pair/address"
	"github.com/weirstor/weir/appliance/pair/link"
	"github.com/weirstor/weir/appliance/pair/vote"
	"github.com/weirstor/weir/replicate/rpc"
)

const (
	// DefaultPort is the port of the mirror link.
	DefaultPort = 8482

	tokenLifetime = time.Hour
	initTimeout   = 10 * time.Second // for the witness
)

// Init makes the running gateway the primary of a pair, unless it is one, and returns a token for
// its partner. A primary whose partner is unreachable also creates a token, with which another
// machine replaces that partner. If secret is not empty, it replaces the random secret of the
// token, and does not expire.
func (s *Supervisor) Init(ctx context.Context, in api.PairInit, secret string) (api.PairToken, error) {
	s.requests.Lock()
	defer s.requests.Unlock()

	seen := s.seen.Load()
	if !seen.turn.isStarted() {
		return api.PairToken{}, fmt.Errorf("%w: the gateway is starting", api.ErrUnavailable)
	}

	at, err := chooseAddress(in.Address, seen.state.Address)
	if err != nil {
		return api.PairToken{}, err
	}

	invited := invitation{Secret: secret}
	if secret == "" {
		invited = invitation{Secret: rand.Text(), Expires: time.Now().Add(tokenLifetime).Truncate(time.Second)}
	}

	if seen.state.isMember() {
		err = s.inviteAgain(in.Link, invited)
	} else {
		err = s.becomeMember(ctx, seen, at, in.Link, invited)
	}

	if err != nil {
		return api.PairToken{}, err
	}

	token := link.Token{Primary: s.seen.Load().state.Link, Address: at, Secret: invited.Secret}
	return api.PairToken{Token: token.String(), Expires: invited.Expires, Address: at.Addr().String()}, nil
}

// chooseAddress returns the requested service address, which must be the one that the gateway has,
// if it has one.
func chooseAddress(requested string, have netip.Prefix) (netip.Prefix, error) {
	if requested == "" && have.IsValid() {
		return have, nil
	}

	at, err := netip.ParsePrefix(requested)
	if err != nil {
		return at, api.At("address", api.Advise(fmt.Errorf("%w: service address %q", api.ErrInvalid, requested),
			"give an unused address with the length of its network prefix, such as --address 10.0.0.50/24"))
	}

	if have.IsValid() && at != have {
		return at, api.At("address", api.Advise(fmt.Errorf("%w: this gateway has the service address %s", api.ErrConflict, have),
			"%s", api.Step("to change it, detach the hosts, and then run", "weir pair remove --release-address")))
	}

	return at, nil
}

// ParseLink reads IP or IP:PORT. What text leaves out is taken from defaults.
func ParseLink(text string, defaults netip.AddrPort) (netip.AddrPort, error) {
	if text == "" {
		return defaults, nil
	}
	if ip, err := netip.ParseAddr(text); err == nil {
		return netip.AddrPortFrom(ip, defaults.Port()), nil
	}
	at, err := netip.ParseAddrPort(text)
	if err != nil {
		return at, api.At("link", fmt.Errorf("%w: link address %q is neither IP nor IP:PORT", api.ErrInvalid, text))
	}
	return at, nil
}

// checkLink refuses an address at which the partner could not always reach this machine.
func checkLink(at netip.AddrPort, service netip.Prefix) error {
	if ip := at.Addr(); !ip.IsValid() || ip.IsUnspecified() || ip == service.Addr() || at.Port() == 0 {
		return api.At("link", api.Advise(fmt.Errorf("%w: the mirror link needs a fixed address and port of this machine", api.ErrInvalid),
			"give --link IP[:PORT], with an address other than the service address"))
	}
	return nil
}

func (s *Supervisor) inviteAgain(linkAddress string, invited invitation) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.state.Record.State != vote.Alone || s.session != nil {
		return api.Advise(fmt.Errorf("%w: this gateway already has the partner %s", api.ErrConflict, s.state.Partner.Name),
			"%s", api.Step("to replace it, first run", "weir pair remove"))
	}

	if err := s.checkPartnerIsOutranked(); err != nil {
		return err
	}

	if at, err := ParseLink(linkAddress, s.state.Link); err != nil {
		return err
	} else if at != s.state.Link {
		return api.At("link", api.Advise(fmt.Errorf("%w: this gateway's end of the link is %s", api.ErrConflict, s.state.Link),
			"%s", api.Step("to change it, first run", "weir pair remove")))
	}

	s.state.Invitation = invited
	s.mustSave()
	s.publish()
	return nil
}

// becomeMember checks everything that can be checked before it changes anything, and undoes its
// changes after an error.
func (s *Supervisor) becomeMember(ctx context.Context, seen *snapshot, at netip.Prefix, linkAddress string, invited invitation) (err error) {
	service, err := s.unusedAddress(ctx, seen, at)
	if err != nil {
		return api.At("address", err)
	}

	own, err := ParseLink(linkAddress, netip.AddrPortFrom(service.Own(), DefaultPort))
	if err = cmp.Or(err, checkLink(own, at)); err != nil {
		return err
	}

	generation, err := s.latestGeneration(ctx)
	if err != nil {
		return err
	}

	l, err := net.Listen("tcp", own.String())
	if err != nil {
		return api.At("link", api.Advise(fmt.Errorf("%w: mirror link: %w", api.ErrConflict, err), "give an address of this machine and a free port with --link"))
	}

	t := seen.turn
	if err := t.gateway.EnterPair(); err != nil {
		return errors.Join(err, l.Close())
	}

	key := link.NewKey()
	next := state{
		Key:        key,
		Address:    at,
		Link:       own,
		Invitation: invited,
		Record:     vote.Init(vote.Copy(key.ID()), max(generation, seen.state.Record.Generation)),
	}

	if err = t.fs.Enable(false); err == nil {
		err = s.adopt(next, service, l)
	}

	if err != nil {
		t.fs.Disable()
		closeErr := l.Close()
		leaveErr := t.gateway.LeavePair()
		return errors.Join(err, closeErr, leaveErr)
	}

	s.opt.Event("info", "pair.created", fmt.Sprintf("this gateway is the primary of a new pair at %s, and waits for its partner", at))
	return nil
}

// unusedAddress returns the service address that the gateway has kept from an earlier pair, or else
// checks that nobody has at.
func (s *Supervisor) unusedAddress(ctx context.Context, seen *snapshot, at netip.Prefix) (*address.Service, error) {
	if seen.service != nil {
		return seen.service, nil
	}
	service, err := s.findAddress(at)
	if err != nil {
		return nil, err
	}
	return service, asAPIError(service.CheckUnused(ctx))
}

func (s *Supervisor) latestGeneration(ctx context.Context) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, initTimeout)
	defer cancel()

	latest, err := s.witness.latest(ctx)
	switch {
	case errors.Is(err, rpc.ErrTooOld):
		return 0, api.Advise(fmt.Errorf("%w: the provider cannot be the witness of a pair yet: %w", api.ErrConflict, err), "update all provider nodes first")
	case err != nil:
		return 0, api.Advise(fmt.Errorf("%w: the provider, which is the witness of a pair, does not answer: %w", api.ErrUnavailable, err),
			"nothing was changed; try again when weir status shows the provider as reachable")
	}

	s.noteWitness(nil)
	return latest.Generation, nil
}

// adopt takes the service address, stores the first state of a new pair, and starts its rules.
func (s *Supervisor) adopt(next state, service *address.Service, l net.Listener) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	before, hadAddress := s.state, s.service != nil
	s.state, s.service = next, service
	if !hadAddress {
		err = s.holdAddress()
	}

	first := s.file == nil
	if err == nil && first {
		s.file, err = createState(s.opt.Dir, next)
	} else if err == nil {
		s.mustSave()
	}

	if err != nil {
		if s.state = before; !hadAddress {
			err = errors.Join(err, s.releaseAddress())
		}
		return err
	}

	var step vote.Step
	s.machine, step = vote.Adopt(next.Record)
	s.run(step)
	s.listen(l)

	if first {
		s.startTasks()
	}
	return nil
}

// releaseAddress gives up the service address while the gateway keeps running. The caller holds the
// mutex.
func (s *Supervisor) releaseAddress() error {
	s.turn.releaseAddress()
	s.service = nil
	return s.turn.gateway.ListenAt(netip.Addr{})
}
