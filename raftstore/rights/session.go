package rights

import (
	"fmt"
	"strings"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// Taken is the error for a gateway that may take over the group only once the owner is gone.
type Taken struct {
	Owner   string
	refusal error
}

func (h *Taken) Error() string { return h.refusal.Error() }

func (h *Taken) Unwrap() error { return h.refusal }

// inSession allows a call from the group's owner. It also lets a call with an outdated term
// through, so that the handler returns rpc.ErrStaleTerm. Only that error makes a gateway that has
// lost its group stop acknowledging writes.
func inSession(s *meta.State, c Call) error {
	var id []byte
	var term uint64
	switch r := c.Request.(type) {
	case *rpc.PutPackRequest:
		if r.Forwarded {
			return nodes.Allow(c.Caller)
		}
		id, term = r.Group.UUID[:], r.Term
	case interface {
		withGroup
		GetTerm() uint64
	}:
		id, term = r.GetGroup(), r.GetTerm()
	}

	g, err := findGroup(s, id)
	if err != nil || holds(s, g, c.Caller.Name) || term < g.Term {
		return err
	}
	return foreign(s, g, c)
}

func votesForItself(_ *meta.State, c Call) error {
	if name := c.Request.(*rpc.VoteRequest).GetGateway(); name != c.Caller.Name {
		return fmt.Errorf("%w: gateway %s votes as %.64q", rpc.ErrDenied, c.Caller.Name, name)
	}
	return nil
}

func mayOpen(s *meta.State, c Call) error {
	r, name := c.Request.(*rpc.OpenSessionRequest), c.Caller.Name
	if r.GetGatewayName() != name {
		return fmt.Errorf("%w: gateway %s asks for a session as %.64q", rpc.ErrDenied, name, r.GetGatewayName())
	}
	if _, err := ident.ParseUUID(r.GetGroupName()); err == nil || strings.Contains(r.GetGroupName(), "/") {
		return fmt.Errorf("%w: the group name %.64q could be mistaken for another group's UUID or full name", rpc.ErrDenied, r.GetGroupName())
	}

	g, err := findGroup(s, r.GetGroup())
	switch {
	case err == nil && (r.GetTakeover() || string(r.GetGateway()) == string(g.Gateway[:])) && staysWithHolder(s, g, c):
		return &Taken{g.GatewayName, fmt.Errorf("%w: %s cannot take over group %s, because gateway %s is online and still protects its machine; %s",
			denial(g, r), name, Title(g), g.GatewayName, shell.Step("first run on "+g.GatewayName, "weir protect stop "+shell.Word(g.Name)))}
	case err != nil || s.HasOwned(g.ID, name) || mayFollow(s, g, name):
		return err
	case g.GatewayName == "" && g.Head.IsZero():
		return nil // a recovery has kept only its point numbers, so it is like a new group
	case !g.Gateway.IsZero() && !r.GetTakeover() && string(r.GetGateway()) != string(g.Gateway[:]):
		return nil // the handler rejects it, and can tell a lost group from a takeover that the cluster forgot
	}

	return fmt.Errorf("%w: %s cannot take over group %s, which was not granted to it; %s", denial(g, r), name, Title(g),
		shell.Step("to allow that, run on a provider node", "weir group grant "+shell.Word(Title(g))+" --to "+shell.Word(name)))
}

// staysWithHolder reports whether the caller is a peer of a gateway that still protects the group's
// VM. It also applies to a peer that has held the group, because migrations soon make that true of
// every host.
func staysWithHolder(s *meta.State, g meta.Group, c Call) bool {
	if g.GatewayName == c.Caller.Name || g.GatewayName == c.Gone || !mayFollow(s, g, c.Caller.Name) {
		return false
	}
	m := s.MachineRecord(g.ID)
	seen := m.SightingBy(g.GatewayName)
	return seen.GetState() == rpc.SightingProtected || seen == nil && m.GetProtector() == g.GatewayName
}

// restores reports whether the gateway wants to restore the group into its data directory, as
// opposed to serving hosts from the data that it has.
func restores(r *rpc.OpenSessionRequest) bool { return r.GetReplace() && !r.GetApart() }

// denial returns the kind of error for a denied takeover. It depends on how the gateway should
// react: rpc.ErrDenied aborts a restore, and rpc.ErrOwned makes a gateway that serves hosts
// read-only. If a recovery has lost the owner's name, nobody else writes to the group, so the
// gateway keeps serving its hosts, and retries until it has the grant.
func denial(g meta.Group, r *rpc.OpenSessionRequest) error {
	if restores(r) || g.GatewayName == "" {
		return rpc.ErrDenied
	}
	return rpc.ErrOwned
}
