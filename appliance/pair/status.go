package pair

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/pair/vote"
)

// Status describes the pair. It does not block.
func (s *Supervisor) Status() api.Pair {
	seen := s.seen.Load()
	st := seen.state
	p := api.Pair{State: api.PairSingle, Role: api.PairPrimary}
	if st.Address.IsValid() {
		p.Address = st.Address.String()
	}
	if !st.isMember() {
		return p
	}

	p.State = seen.pairState()
	p.Role = roleOf(seen.view.Serving)
	p.Generation = st.Record.Generation
	p.Witness = s.reachable.Load().state
	p.CopiedBytes = s.copiedBytes.Load()
	p.Verified = s.verified.Load()
	p.Resync = seen.resyncProgress()

	other, condition := seen.partnerReports()
	ownDisk := namedDisk{s.ownDisk(), s.opt.Name}
	otherDisk := namedDisk{s.partnerDisk(seen), cmp.Or(other.Name, st.Partner.Name)}
	p.Members = []api.PairMember{{
		Name:    s.opt.Name,
		Role:    p.Role,
		Link:    st.Link.String(),
		Version: s.opt.Version,
		Online:  true,
		Space:   ownDisk.space,
	}}

	if st.hasPartner() {
		m := api.PairMember{
			Name:    otherDisk.member,
			Link:    st.Partner.Link.String(),
			Version: other.Version,
			Space:   otherDisk.space,
		}
		if partner := seen.view.Partner; partner != nil {
			m.Online = true
			m.Role = roleOf(partner.Serving)
			p.RoundTripSeconds = time.Duration(seen.session.roundTrip.Load()).Seconds()
		}
		p.Members = append(p.Members, m)
	}

	// Both members judge the secondary by the same facts.
	secondary := condition
	primaryDisk, secondaryDisk := ownDisk, otherDisk
	if !seen.view.Serving {
		secondary = report{Carrier: s.network.Load().carrier, Witness: p.Witness, Obstacle: *s.obstacle.Load()}
		primaryDisk, secondaryDisk = otherDisk, ownDisk
		if p.State == api.PairResyncing {
			p.Resync = condition.Resync
		}
	}

	hasCopy := p.State == api.PairPaired && !st.Differ
	connected := secondary.Carrier && secondary.Witness == api.WitnessReachable
	p.Takeover = hasCopy && connected && secondary.Obstacle == "" && !secondaryDisk.isShort()

	// A lack of space explains why the copies are not in sync, but a pair that serves no hosts has
	// a more urgent problem.
	space := spaceProblems(p.State, primaryDisk, secondaryDisk)
	sync := s.syncProblems(seen, p, secondary)
	if seen.isOutForSpace(p.State, secondaryDisk.disk) {
		sync = slices.DeleteFunc(sync, func(h api.Health) bool { return h.Rule == api.RuleNotPaired })
	}
	if p.State == api.PairDisconnected {
		p.Problems = slices.Concat(sync, space)
	} else {
		p.Problems = slices.Concat(space, sync)
	}

	p.Problems = slices.Concat(p.Problems, s.witnessProblems(p, secondary), s.settingProblems(seen, other))
	for i := range p.Problems {
		p.Problems[i].State = cmp.Or(p.Problems[i].State, api.HealthDegraded)
	}

	return p
}

// isOutForSpace reports whether the secondary's full disk is the only reason why the primary is
// alone.
func (seen *snapshot) isOutForSpace(state string, secondary disk) bool {
	partner := seen.view.Partner
	switch {
	case !secondary.full:
		return false
	case state == api.PairAlone:
		hasUndivergedPartner := partner != nil && partner.State != vote.Diverged
		return secondary.restarting || hasUndivergedPartner
	}
	return seen.view.StaysOut && seen.view.State != vote.Diverged && partner != nil && partner.Serving
}

func roleOf(serving bool) string {
	if serving {
		return api.PairPrimary
	}
	return api.PairSecondary
}

// partnerReports returns what the partner has reported on the current link, or zero values.
func (seen *snapshot) partnerReports() (hello, report) {
	if c := seen.session; c != nil {
		return *cmp.Or(c.hello.Load(), &hello{}), *cmp.Or(c.report.Load(), &report{})
	}
	return hello{}, report{}
}

// pairState returns the state that the API shows for a member.
func (seen *snapshot) pairState() string {
	v := seen.view
	switch {
	case v.InSync && v.Partner.InSync:
		return api.PairPaired
	case v.Mirroring || v.Serving && v.Partner != nil && v.Partner.Mirroring:
		return api.PairResyncing
	case !v.Serving || seen.blocked():
		return api.PairDisconnected
	case !seen.state.hasPartner():
		return api.PairWaiting
	}

	return api.PairAlone
}

// syncProblems explains why the secondary's copy could not be served.
func (s *Supervisor) syncProblems(seen *snapshot, p api.Pair, secondary report) (found []api.Health) {
	if seen.state.Differ {
		found = append(found, api.Health{
			Rule:   api.RulePairDiffers,
			Reason: "the copies of the two gateways differ",
			Action: api.PairDiffersAction,
		})
	}

	h, other, fault := api.Health{Rule: api.RuleNotPaired}, seen.state.Partner, *s.fault.Load()
	if fault != "" {
		fault = " (last error: " + fault + ")"
	}

	switch p.State {
	case api.PairPaired:
		if secondary.Obstacle != "" {
			h.Reason, h.Action = "the secondary could not take over: "+secondary.Obstacle, obstacleAdvice
			break
		}
		if secondary.Carrier {
			return found
		}
		h.Reason, h.Action = "the secondary has no carrier in the hosts' network, so hosts could not reach it", "check its network cable and switch port"
	case api.PairWaiting:
		h.Reason = "no secondary has joined the pair yet, so nothing takes over if this gateway fails"
		h.Action = api.Steps(api.PairJoinAction, api.Step("for a new token, run here", "weir pair init"))
	case api.PairResyncing:
		h.Reason = "the secondary is catching up, and cannot take over yet" + fault
		h.Action = api.Step("keep the primary running; to see the progress", "weir pair status --watch")
	case api.PairAlone:
		h.Reason = fmt.Sprintf("the secondary %s is unreachable at %s, so new writes are on one gateway only%s", other.Name, other.Link, fault)
		h.Action = api.Step("start its gateway, or repair the link; it then catches up by itself. If it is lost, create a token for another one", "weir pair init")
		if partner := seen.view.Partner; partner != nil {
			h.Reason = fmt.Sprintf("the secondary %s is online but does not catch up, so new writes are on one gateway only", other.Name)
			h.Action = api.Step("to see why, run on "+other.Name, "weir pair status")
		}
	default:
		h.Reason, h.Action = seen.view.Reason, seen.view.Advice
		if seen.view.Defects > 0 && seen.startError != "" {
			h.State, fault = api.HealthFailed, " ("+seen.startError+")"
		}
		if h.Reason += fault; seen.blocked() {
			h.State, h.Reason = api.HealthFailed, "The hosts' requests are on hold. "+h.Reason
		}
		return slices.Insert(found, 0, h)
	}

	return append(found, h)
}

func (s *Supervisor) witnessProblems(p api.Pair, secondary report) []api.Health {
	h := api.Health{Rule: api.RuleWitness, Action: "check that gateway's connection to the provider; hosts are served, and weir pair switch still works"}
	switch contact := s.reachable.Load(); {
	case p.State != api.PairPaired:
		return nil
	case contact.err != nil:
		h.Reason = fmt.Sprintf("this gateway cannot reach the witness, so hosts would have to wait if its partner failed: %v", contact.err)
	case secondary.Witness == api.WitnessUnreachable:
		h.Reason = "the secondary cannot reach the witness, so it would not take over if this gateway failed"
	default:
		return nil
	}

	return []api.Health{h}
}

// sessionSettleTime is how long a session must exist before the list of connections is sure to
// include it.
const sessionSettleTime = 3 * time.Second

// settingProblems lists what would behave differently after a takeover.
func (s *Supervisor) settingProblems(seen *snapshot, other hello) (found []api.Health) {
	if own := s.ownHello.Load(); own != nil {
		if names := differingSettings(*own, other); len(names) > 0 {
			found = append(found, api.Health{
				Rule:   api.RulePairSettings,
				Reason: "the gateways differ in " + strings.Join(names, ", ") + ", which a takeover would change",
				Action: "make them equal on both; a setting takes effect when that gateway restarts",
			})
		}
	}

	hosts := s.network.Load().hosts
	if hosts == nil || !seen.turn.isStarted() || seen.blocked() {
		return found
	}

	for _, session := range seen.turn.gateway.Sessions() {
		if time.Since(session.Since) > sessionSettleTime && !isAmong(hosts.Connections, session) {
			return append(found, api.Health{
				Rule:   api.RulePairSettings,
				Reason: fmt.Sprintf("host %s is attached at this machine's own address, so it would lose its volume in a takeover", session.Remote),
				Action: api.Step("attach it at "+seen.state.Address.Addr().String()+" instead; to list the hosts", "weir session list"),
			})
		}
	}

	return found
}

// differingSettings returns the sorted names of the settings that differ. A setting that only one
// release knows does not count.
func differingSettings(own, other hello) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(own.Settings)) {
		if digest, known := other.Settings[name]; known && digest != own.Settings[name] {
			names = append(names, name)
		}
	}
	return names
}
