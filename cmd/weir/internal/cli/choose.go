package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
)

func (in *invocation) node() Service       { return in.services[0] }
func (in *invocation) gateways() []Service { return in.services[1:] }

// source returns the gateway of the host's own VMs, or else its only gateway.
func (in *invocation) source() Service { return in.services[1] }

// hasBothRoles reports whether the computer is both a source host and a standby host.
func (in *invocation) hasBothRoles() bool { return in.source().Name == sourceName }

// choose returns the service that answers the command. A service that is down is never replaced by
// another, at which the same name may stand for another object.
func (in *invocation) choose() (Service, error) {
	// Some flags and arguments change the target.
	switch path := pathOf(in.command); {
	case path == "failback":
		return in.chooseForFailback(), nil
	case path == "migrate cutover" && in.given("plan"):
		in.target = TheNode
	case path == "migrate domain" && in.given("failover", "clone"):
		return in.node(), nil
	case path == "migrate domain", path == "migrate status":
		if yes, _ := in.answers(in.node(), in.knowsMigration); yes {
			return in.node(), in.checkOneSite(in.node(), in.subject.exists)
		}
	case path == "volume show" && !in.hasBothRoles():
		if found := in.holders(in.gateways(), in.subject.exists); len(found) > 0 {
			return found[0], nil // a node knows neither the addresses of a volume nor its traffic
		}
	case path == "group restore" && in.given("from") && in.hasBothRoles():
		return in.chooseForRestore()
	case path == "volume attach" && in.given("device") && in.given("nbd"):
		return in.node(), nil // no daemon is called
	case path == "volume attach" && strings.Contains(in.subject.name, "@"):
		return in.chooseForExport()
	case path == "group machine" && in.given("from"),
		path == "explain" && in.given("top", "details", "range", "file", "json"),
		path == "job start" && !slices.Contains([]string{"scrub", "verify-disk", "fill"}, in.args[0]):
		in.target = TheGateway
	case path == "snapshot name":
		if named, _ := in.answers(in.node(), in.isSnapshot); named || in.given("expire") {
			in.target = TheGateway // a node only names a point that has no name
		}
	}

	switch in.target {
	case NodeFirst, EachCluster:
		return in.chooseNodeFirst()
	case TheGateway, EachGateway:
		return in.chooseGateway()
	case TheServer:
		return in.chooseServer()
	case SourceFirst:
		return in.chooseSourceFirst()
	case TheSource:
		return in.source(), nil
	case TheNodeUnlessChosen:
		in.noteOthers("has its own settings and files", in.gateways())
	case TheNode:
		in.noteDirection()
	}
	return in.node(), nil
}

// noteOthers says that the command goes to the node, and how to reach each of others instead.
func (in *invocation) noteOthers(reason string, others []Service) {
	for _, s := range others {
		in.note("this command goes to the provider node, but %s %s; for that, add --service %s", s.Title, reason, s.Name)
	}
}

// noteDirection says which of its two clusters a command concerns on a host that has both roles.
func (in *invocation) noteDirection() {
	if in.hasBothRoles() {
		in.note("this command concerns the other site's machines")
	}
}

// holders returns the services among candidates that are known to answer yes.
func (in *invocation) holders(candidates []Service, q subjectQuery) (found []Service) {
	for _, s := range candidates {
		if yes, _ := in.answers(s, q); yes {
			found = append(found, s)
		}
	}
	return found
}

// checkOneSite refuses a command whose subject is at the chosen service, if a service of the other
// site has it too, or does not answer whether it does. Only a host with both roles has two sites:
// that of its source gateway, and that of its node and standby gateway.
func (in *invocation) checkOneSite(chosen Service, hasSubject subjectQuery) error {
	if !in.hasBothRoles() || in.subject.name == "" {
		return nil
	}

	for _, s := range in.services {
		sameSite := (s.Name == sourceName) == (chosen.Name == sourceName)
		if sameSite {
			continue
		}

		switch yes, err := in.answers(s, hasSubject); {
		case yes:
			return in.ambiguous("both sites of this computer have "+in.subject.title(), []Service{chosen, s})
		case err != nil:
			return in.ambiguous(s.Title+" does not answer, and could be meant", []Service{chosen, s})
		}
	}

	return nil
}

func (in *invocation) chooseNodeFirst() (Service, error) {
	if in.subject.name == "" {
		in.noteDirection()
		return in.node(), nil
	}

	others := in.holders(in.gateways(), in.subject.exists)
	atNode, err := in.answers(in.node(), in.subject.exists)
	if !atNode && len(others) == 0 {
		return in.node(), nil // the command reports that it is unknown, or why the node does not answer
	}

	chosen := in.node()
	if !atNode && err == nil {
		chosen, others = others[0], others[1:]
	}
	if err := in.checkOneSite(chosen, in.subject.exists); err != nil {
		return Service{}, err
	}

	// The node and the gateway of one cluster have the same volumes, groups, disks and pins.
	switch {
	case slices.Contains([]string{volumeWord, "DISK", "PIN"}, in.subject.word):
	case chosen.Name == in.node().Name:
		in.noteOthers("has "+in.subject.title(), others)
	default:
		in.note("this command goes to %s, which has %s", chosen.Title, in.subject.title())
	}
	return chosen, nil
}

// noteNamesakes names the services that were not chosen, but also have the subject.
func (in *invocation) noteNamesakes(others []Service) {
	for _, s := range others {
		in.note("%s also has %s; for that, add --service %s", s.Title, in.subject.title(), s.Name)
	}
}

func (in *invocation) chooseGateway() (Service, error) {
	var found, unknown []Service
	for _, s := range in.gateways() {
		switch yes, err := in.answers(s, in.subject.exists); {
		case yes:
			found = append(found, s)
		case err != nil:
			unknown = append(unknown, s)
		}
	}

	switch {
	case len(found) > 1:
		return Service{}, in.ambiguous("both gateways of this computer could be meant", found)
	case len(found) == 1 && len(unknown) > 0:
		return Service{}, in.ambiguous(unknown[0].Title+" does not answer, and could be meant", append(found, unknown...))
	case len(found) == 1:
		return found[0], nil
	case len(unknown) > 0:
		return unknown[0], nil // the command reports why it does not answer
	}

	// The node's refusal names the gateway of a volume on another computer. A check of all volumes
	// must not succeed only because this gateway has none.
	checksAll := in.subject.name == "" && slices.Contains([]string{"verify", "wait"}, in.command.Name())
	if elsewhere, _ := in.answers(in.node(), in.subject.exists); elsewhere && !in.given("from") {
		if in.subject.name != "" || checksAll {
			return in.node(), nil
		}
	}
	return in.source(), nil
}

// ambiguous returns the error for a command line that has a meaning at several services.
func (in *invocation) ambiguous(reason string, choices []Service) error {
	var steps []string
	for _, s := range choices {
		steps = append(steps, api.Step("for "+s.Title+", run", in.at(s)))
	}
	return api.WithAdvice(fmt.Errorf("%w: %s, so nothing was changed", api.ErrInvalid, reason), steps...)
}

func (in *invocation) chooseServer() (Service, error) {
	if in.command.Name() == "attach" { // a node serves only VOLUME@CLONE and VOLUME@POINT
		return in.chooseGateway()
	}
	if cloned, err := in.answers(in.node(), in.subject.isCloned); cloned || err != nil {
		if err := in.checkOneSite(in.node(), in.subject.exists); err != nil {
			return Service{}, err
		}
		in.noteOthers("has "+in.subject.title(), in.holders(in.gateways(), in.subject.exists))
		return in.node(), nil
	}
	return in.chooseGateway()
}

// chooseForExport returns the service that serves VOLUME@CLONE or VOLUME@POINT.
func (in *invocation) chooseForExport() (Service, error) {
	if found := in.holders(in.services, in.subject.isCloned); len(found) > 0 {
		if err := in.checkOneSite(found[0], in.subject.isCloned); err != nil {
			return Service{}, err
		}
		in.noteNamesakes(found[1:])
		return found[0], nil
	}
	if in.given("device") { // a node serves the recovery points of all its volumes
		return in.chooseNodeFirst()
	}
	return in.chooseGateway()
}

func (in *invocation) chooseSourceFirst() (Service, error) {
	if in.subject.name == "" || len(in.gateways()) == 1 {
		return in.source(), nil
	}

	others := in.holders(in.gateways()[1:], in.subject.exists)
	if len(others) == 0 {
		return in.source(), nil
	}
	return others[0], in.checkOneSite(others[0], in.subject.existsOrIsMachine)
}

// homeFlags are the flags of weir failback that only a gateway uses.
var homeFlags = []string{"yes", "dry-run", "dir", "libvirt", "release", "undo", "lost"}

func (in *invocation) chooseForFailback() Service {
	if len(in.args) > 0 {
		if found := in.holders(in.gateways(), in.failsBackDirectly); len(found) > 0 {
			return found[0]
		}
	}
	if !in.hasBothRoles() {
		return in.node()
	}

	// Without its cluster, the gateway can authorize no failback.
	if awaits, _ := in.answers(in.source(), awaitsMachines); awaits || in.given(homeFlags...) {
		return in.source()
	}
	in.noteDirection()
	return in.node()
}

// failsBackDirectly asks whether a gateway takes the named groups back without a node.
func (in *invocation) failsBackDirectly(ctx context.Context, d *client.Client) (bool, error) {
	st, err := d.Status(ctx)
	running := func(g api.Group) bool { return g.Failback != api.FailbackFailed }
	return slices.ContainsFunc(lookup.FailingBack(st, in.args[0]), running), err
}

// awaitsMachines asks whether a gateway has a part in an unfinished failback.
func awaitsMachines(ctx context.Context, d *client.Client) (bool, error) {
	runs, err := client.Do(ctx, d, calls.ListFailbackRuns, calls.None{})
	return slices.ContainsFunc(runs.Items, func(r api.FailbackRun) bool { return r.Ended.IsZero() }), err
}

// chooseForRestore returns the gateway in whose cluster the group of --from is.
func (in *invocation) chooseForRestore() (Service, error) {
	from := in.flag("from")
	_, name := lookup.SplitVolume(from)

	isOurs, err := in.answers(in.source(), subject{volumeWord, name}.exists)
	isTheirs, nodeErr := in.answers(in.node(), subject{volumeWord, from}.exists)
	switch {
	case err != nil, nodeErr != nil, isOurs && isTheirs:
		return Service{}, in.ambiguous("both gateways of this computer could be meant", in.gateways())
	case isTheirs:
		return in.services[len(in.services)-1], nil
	}
	return in.source(), nil
}

// knowsMigration asks whether a node describes the group's migration, as it does after the cutover.
func (in *invocation) knowsMigration(ctx context.Context, d *client.Client) (bool, error) {
	st, err := d.Status(ctx)
	if err != nil {
		return false, err
	}

	groups := st.Groups
	if in.subject.name != "" {
		groups = lookup.GroupsNamed(st, in.subject.name)
	}
	if len(groups) != 1 {
		return false, nil
	}

	_, err = d.Migration(ctx, groups[0].ID)
	return err == nil, err
}

// isSnapshot asks whether the recovery point of the subject already has a name.
func (in *invocation) isSnapshot(ctx context.Context, d *client.Client) (bool, error) {
	at, err := lookup.Point(ctx, d, in.subject.name)
	if err != nil {
		return false, err
	}
	point, err := d.Snapshot(ctx, at.Group, at.Point)
	return point.Name != "", err
}
