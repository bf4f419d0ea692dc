package rights

import (
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// Retained is the error for a call that would remove points within the cluster's minimum retention.
// It wraps rpc.ErrInUse.
type Retained struct {
	Group  ident.GroupID
	Action string // what a gateway has tried; empty if the refusal is no sign of an attack
	Reason string
}

func (r *Retained) Error() string { return rpc.ErrInUse.Error() + ": " + r.Reason }

func (r *Retained) Unwrap() error { return rpc.ErrInUse }

// CheckMinimum returns the reason why the minimum retention forbids a call that is otherwise
// allowed, or nil. It leaves malformed requests to their handlers.
func CheckMinimum(s *meta.State, c Call) *Retained {
	if r, ok := c.Request.(*rpc.DeleteGroupRequest); ok {
		return checkPurge(s, c.Caller, r)
	}
	if c.Caller.Role != Gateway {
		return nil // the State itself protects the locked points
	}

	switch r := c.Request.(type) {
	case *rpc.DeletePointsRequest:
		return checkDeletion(s, r.GetPoints())
	case *rpc.SetRetentionRequest:
		return checkRule(s, r.GetGroup(), meta.Rule{Last: r.GetKeepLast()})
	case *rpc.SetRuleRequest:
		return checkRule(s, r.GetGroup(), meta.ToRule(r.GetRule()))
	}

	return nil
}

func checkPurge(s *meta.State, caller meta.Subject, r *rpc.DeleteGroupRequest) *Retained {
	g, err := findGroup(s, r.GetGroup())
	if err != nil || !s.PointsOf(g.ID).WithinMinimum(g.Number) || r.GetOverride() && caller.Role == Node {
		return nil
	}
	cause := fmt.Sprintf("group %s has points within the cluster's %d-day minimum retention", Title(g), s.MinimumDays())
	purge := shell.Step("to purge it anyway, run as root on a provider node", "weir group purge "+shell.Word(g.ID.String()))
	out := &Retained{Group: g.ID, Reason: cause + "; " + purge}
	if caller.Role == Gateway && !r.GetDryRun() {
		out.Action = "purge the group"
	}
	return out
}

// checkDeletion leaves the points of the period to the retention rule. Gateways ask for such points
// whenever a snapshot expires, so only a request for a locked point is reported. The head may have
// been locked after the gateway looked at it.
func checkDeletion(s *meta.State, points []*rpc.Point) (out *Retained) {
	for _, m := range points {
		p, _ := rpc.ToPoint(m) // a malformed point is not found
		e, err := s.Find(p)
		if err != nil || !s.PointsOf(p.Group).WithinMinimum(e.Number) {
			continue
		}

		out = &Retained{
			Group: p.Group,
			Reason: fmt.Sprintf("point %d is within the cluster's %d-day minimum retention; "+
				"root on a provider node can delete it", p.End, s.MinimumDays()),
		}

		if ps := s.PointsOf(p.Group); ps.LockedFor(e.Number) > 0 && ps.Head().Point != p {
			out.Action = "delete a locked point"
			break
		}
	}

	return out
}

func checkRule(s *meta.State, group []byte, rule meta.Rule) *Retained {
	g, err := findGroup(s, group)
	if err != nil || !s.Undercuts(g.ID, rule) {
		return nil
	}
	return &Retained{
		Group:  g.ID,
		Action: "shorten the retention rule",
		Reason: fmt.Sprintf("the rule is shorter than the cluster's %d-day "+
			"minimum retention; give --keep-daily %[1]d or more, or run the command at a provider node", s.MinimumDays()),
	}
}
