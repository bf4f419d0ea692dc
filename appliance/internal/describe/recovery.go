package describe

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// Protection is what Recovery needs to know beyond a group's status. Gateways and providers fill it from their own sources, and
// then apply the same rules.
type Protection struct {
	LagLimit     time.Duration
	Standby      string // a value of api.StandbyPolicy.Mode
	GatewayDisks bool   // some group of the same gateway has a standby disk
	Volumes      []ProtectedVolume
	Disks        []*rpc.DiskStatus // of this group
	DisksUnknown bool
	Cluster      *rpc.GroupStatus // nil if the cluster does not know the group, or is unreachable
	Purged       bool             // the cluster has deleted the group, and refuses its commits
}

// ProtectedVolume is a volume in a Protection.
type ProtectedVolume struct {
	Name, ID    string
	Partial     bool // its first sync is not complete
	Exempt      bool // it needs no standby disk
	DiskPending bool // a standby disk is configured for it, but has not been added
}

// UsableDisk reports whether a failover can use a standby disk in the given state. It waits for a disk that is still being written.
func UsableDisk(state string) bool { return state != "failed" && state != api.DiskConflict }

// namesMax is the number of volumes that a message names.
const namesMax = 4

// Recovery says whether a group can be recovered. All other fields of g must be set.
func Recovery(g api.Group, p Protection) api.Recovery {
	r := api.Recovery{Time: g.Committed.Time, Loss: Loss(g), LagLimitSeconds: p.LagLimit.Seconds(), StandbyUnknown: p.DisksUnknown,
		StandbyRequired: p.Standby == api.StandbyRequired || p.Standby != api.StandbyNone && p.GatewayDisks}
	unreadable := Unreadable(p.Cluster) > 0
	if unreadable {
		r.Time, r.Loss = time.Time{}, api.Loss{}
		if at := p.Cluster.GetStuck().GetTime(); at != 0 {
			r.Time = time.Unix(0, at)
		}
	} else if at := p.Cluster.GetHeadTime(); r.Time.IsZero() && at != 0 { // the gateway has not committed a point since its start
		r.Time = time.Unix(0, at)
	}
	name := g.FullName()
	set := func(state, rule, reason, action string) api.Recovery {
		r.State, r.Rule, r.Reason, r.Action = state, rule, reason, action
		return r
	}
	machine, abandoned := p.Cluster.GetMachine(), lacksProtector(g, p.Cluster)
	if abandoned {
		r.Loss = api.Loss{}
	}
	if text := TwoCopies(machine); text != "" {
		countDisks(&r, p)
		return set(api.RecoveryUnprotected, api.RuleTwoCopies, text, TwoCopiesAction(machine))
	}
	if e := g.Elsewhere; e != nil {
		r.StandbyUnknown = false // the machines run on the disks
		switch {
		case e.Unknown:
			return set(api.RecoveryUnknown, "", e.Text(), "")
		case e.Holder != "", !e.FailedOver && p.Standby == api.StandbyNone:
			return set(api.RecoveryNotNeeded, "", e.Text(), "")
		case e.FailedOver:
			return set(api.RecoveryUnprotected, api.RuleUnprotected, "group "+name+" was failed over, and nothing protects its machines", e.Action())
		}
		return set(api.RecoveryUnprotected, api.RuleUnprotected, "group "+name+" was cut over, and nothing protects its machines",
			api.Steps(e.Action(), api.Step("if they need no protection from Weir"+onGateway(g), "weir group standby none "+shell.Word(g.Name))))
	}
	gaps := countDisks(&r, p)
	c := g.Gateway
	switch {
	case len(p.Volumes) == 0:
		return set(api.RecoveryNotNeeded, "", "it has no volumes", "")
	case p.Purged:
		r.Time, r.Loss = time.Time{}, api.Loss{}
		return set(api.RecoveryUnprotected, api.RuleUnprotected, "group "+name+" "+PurgedText, PurgedAction(g.Name, g.Volumes))
	case c != nil && c.Retired && p.Standby != api.StandbyNone:
		return set(api.RecoveryUnprotected, api.RuleUnprotected, "gateway "+c.Name+" lacks group "+g.Name+": it has a new data directory, or its restore of the group is not complete",
			api.Step("to fetch it from the cluster"+onGateway(g), "weir group restore "+shell.Word(g.Name)+" --from "+shell.Word(g.ID)))
	case c != nil && !g.Awaited():
		r.StandbyRequired = false
		return set(api.RecoveryNotNeeded, "", c.Text(), "")
	case g.GatewayMissed():
		return set(api.RecoveryUnprotected, api.RuleGatewaySilent, api.MissedGateway{withRecovery(g, r)}.Text(), g.FailoverAction())
	case g.CutOff:
		return set(api.RecoveryUnprotected, api.RuleProviders, "group "+name+" cannot reach the provider: "+g.ExposureText(), api.ReconnectAction)
	case g.Replication == "off":
		r.Loss = api.Loss{}
		return set(api.RecoveryUnprotected, api.RuleUnprotected, "group "+name+" is not replicated, so its writes are on this gateway only",
			"start the gateway with --replication on")
	case g.Replication != "on" || len(g.Choices) > 0:
		return set(api.RecoveryUnprotected, api.RuleReadOnly, "replication of group "+name+" has stopped", g.Health.Action)
	case g.Quota != nil && g.Quota.Full:
		return set(api.RecoveryUnprotected, api.RuleQuota, "group "+name+" has reached its quota, so the provider accepts no new points", api.QuotaAction(name))
	case unreadable:
		return set(api.RecoveryUnprotected, api.FaultNodeLacks, "the newest recovery points of group "+name+" cannot be read, because data at the provider is damaged",
			api.Step("check the disks of the provider nodes; the gateway resends the affected blocks automatically. To repair from other nodes", "weir scrub"))
	case abandoned:
		return set(api.RecoveryUnprotected, api.RuleUnprotected, "nothing copies machine "+machine.GetName()+", so a failover would lose all that it has written since its last round",
			api.Step("to protect it again"+onGateway(g), ProtectAgainCommand(machine, g.Name)))
	case !g.LagUnknown && g.LagSeconds > r.LagLimitSeconds:
		return set(api.RecoveryBehind, api.RuleLag, fmt.Sprintf("group %s is %s behind, more than its limit of %s", name, api.Age(g.LagSeconds), api.Age(r.LagLimitSeconds)),
			api.Step("to see what slows it down"+onGateway(g), "weir group lag "+shell.Word(g.Name)))
	case len(gaps.failed) > 0:
		return set(api.RecoveryStandbyFailed, gaps.failedRule, "group "+name+" has no usable standby disk for "+volumesText(gaps.failed),
			api.Step("to see what is wrong with the disks", "weir disk list"))
	case len(gaps.pending) > 0:
		return set(api.RecoveryStandbyMissing, api.RuleStandbyMissing, "group "+name+" lacks the standby disk that is configured for "+volumesText(gaps.pending),
			api.Step("correct the entry under disks in the configuration; to see why the disk was not added", "weir events"))
	case len(gaps.missing) > 0 && r.StandbyRequired:
		return set(api.RecoveryStandbyMissing, api.RuleStandbyMissing, "group "+name+" has no standby disk for "+volumesText(gaps.missing), addDiskAdvice(g, gaps.missing, r.StandbyVolumes > 0))
	case len(gaps.partial) > 0:
		return set(api.RecoveryFirstSync, api.RuleUnprotected, "group "+name+" cannot be recovered until the first sync of "+volumesText(gaps.partial)+" is complete",
			api.Step("to follow its progress"+onGateway(g), "weir wait "+shell.Word(gaps.partial[0])))
	case p.DisksUnknown:
		return set(api.RecoveryUnknown, "", "the state of its standby disks is not known", "")
	case g.LagUnknown:
		return set(api.RecoveryUnknown, "", "its lag is not known", "")
	case len(r.Lacking) > 0 || r.StandbyVolumes == 0:
		return set(api.RecoveryPointsOnly, "", "a failover would have to write its disks first", "")
	}
	return set(api.RecoveryReady, "", "", "")
}

// PurgedText says what it means that a group was purged. It follows the group's name.
const PurgedText = "was purged at the provider: it has no recovery points, and its writes are on this gateway only"

// PurgedAction returns the advice for a purged group with the given volumes.
func PurgedAction(group string, volumes []string) string {
	remove := "weir group delete " + shell.Word(group) + " --yes"
	if len(volumes) == 0 {
		return api.Step("to remove the empty group", remove)
	}
	commands := []string{"weir group create NEW"}
	for _, v := range volumes[:min(len(volumes), namesMax)] {
		commands = append(commands, "weir volume move "+shell.Word(v)+" --group NEW")
	}
	return api.Step("to protect its volumes again, move each of them to another group", commands...)
}

func withRecovery(g api.Group, r api.Recovery) api.Group {
	g.Recovery = r
	return g
}

// Loss returns the writes that a recovery of g from its newest point would not contain.
func Loss(g api.Group) api.Loss {
	c := g.Gateway
	switch {
	case c == nil:
		return api.Loss{Known: true, Seconds: g.LagSeconds}
	case c.LagSeconds == nil || g.Elsewhere != nil: // the lag of a fenced group says nothing about the time of the fence
		return api.Loss{}
	case g.RoundSeconds > 0 && !g.GatewayMissed(): // the machine runs on without its gateway
		return api.Loss{Known: true, Seconds: *c.LagSeconds + c.UnheardSeconds}
	case c.Current():
		return api.Loss{Known: true, Seconds: *c.LagSeconds}
	}
	return api.Loss{Known: true, Seconds: *c.LagSeconds, AsOf: c.Heard}
}

// diskGaps lists the volumes that a failover would not yield, by cause.
type diskGaps struct {
	partial, failed, pending, missing []string

	failedRule string // the rule that reports the unusable disks
}

// countDisks fills in the standby fields of r.
func countDisks(r *api.Recovery, p Protection) (gaps diskGaps) {
	usable, broken := map[string]bool{}, map[string]string{}
	for _, d := range p.Disks {
		switch volume := UUID(d.GetDisk().GetVolume()); {
		case UsableDisk(d.GetState()):
			usable[volume] = true
		case d.GetState() == api.DiskConflict:
			broken[volume] = api.RuleConflict
		default:
			broken[volume] = api.RuleDiskFailed
		}
	}
	for _, v := range p.Volumes {
		if v.Partial {
			gaps.partial = append(gaps.partial, v.Name)
		}
		if p.DisksUnknown {
			continue
		}
		if v.DiskPending {
			gaps.pending = append(gaps.pending, v.Name)
		}
		switch {
		case usable[v.ID]:
			r.StandbyVolumes++
		case v.Exempt:
		case broken[v.ID] != "":
			r.Lacking, gaps.failed, gaps.failedRule = append(r.Lacking, v.Name), append(gaps.failed, v.Name), broken[v.ID]
		default:
			r.Lacking, gaps.missing = append(r.Lacking, v.Name), append(gaps.missing, v.Name)
		}
	}
	return gaps
}

func addDiskAdvice(g api.Group, volumes []string, othersHaveDisks bool) string {
	var add []string
	for _, v := range volumes[:min(len(volumes), namesMax)] {
		add = append(add, shell.Join("weir", "disk", "add", v, "raw", "/path/to/"+v+".img"))
	}
	mark := api.Step("if the group needs no standby disks", "weir group standby none "+shell.Word(g.Name))
	if othersHaveDisks {
		words := []string{"weir", "group", "standby", api.StandbyRequired, g.Name}
		for _, v := range slices.Concat(g.Standby.Except, volumes) {
			words = append(words, "--except", v)
		}
		mark = api.Step("if a volume needs none, as swap does", shell.Join(words...))
	}
	return api.Steps(api.Step("to add a standby disk"+onGateway(g), add...), mark)
}

// onGateway returns the words that send the reader of a provider's advice to the group's gateway.
func onGateway(g api.Group) string {
	if g.Gateway == nil {
		return ""
	}
	return ", run on gateway " + g.Gateway.Name
}

func volumesText(names []string) string {
	return english.PluralWord(len(names), "volume", "") + " " + api.ShortList(names, namesMax)
}

// Lacked reports whether the gateway that holds a group does not have its volumes, although no operator has given the group up.
func Lacked(g *rpc.GroupStatus) bool {
	policy := g.GetContact().GetPolicy()
	return policy.GetRetired() && policy.GetStandby() != api.StandbyNone
}

// Exempt reports whether a group's gateway has declared that a volume needs no standby disk.
func Exempt(g *rpc.GroupStatus, v *rpc.VolumeState) bool {
	return slices.ContainsFunc(g.GetContact().GetPolicy().GetExempt(), func(id []byte) bool { return string(id) == string(v.GetVolume()) })
}

// protectionAtProvider returns what a provider knows about a group's protection. Gateways and nodes of earlier releases report no
// policy, so the defaults apply.
func protectionAtProvider(g *rpc.GroupStatus, disks []*rpc.DiskStatus, gatewayDisks bool) Protection {
	policy := g.GetContact().GetPolicy()
	p := Protection{LagLimit: cmp.Or(time.Duration(policy.GetLagLimitMs())*time.Millisecond, api.DefaultLagLimit), Standby: policy.GetStandby(),
		GatewayDisks: gatewayDisks, Disks: disks, Cluster: g}
	p.DisksUnknown = slices.ContainsFunc(disks, func(d *rpc.DiskStatus) bool { return d.GetState() == api.DiskUnknown })
	for _, v := range g.GetVolumes() {
		p.Volumes = append(p.Volumes, ProtectedVolume{Name: v.GetName(), ID: UUID(v.GetVolume()), Partial: v.GetPartial(), Exempt: Exempt(g, v)})
	}
	return p
}
