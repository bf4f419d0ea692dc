package judge

import (
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// The effects of findings.
var (
	twoCopies      = effect{api.SeverityRisk, api.RecoveryUnprotected, api.MachineTwoCopies}
	unprotected    = effect{api.SeverityRisk, api.RecoveryUnprotected, api.MachineUnprotected}
	movedAway      = effect{api.SeverityWarning, api.RecoveryUnprotected, api.MachineUnprotected}
	behind         = effect{api.SeverityRisk, api.RecoveryBehind, api.MachineOverdue}
	standbyFailed  = effect{api.SeverityRisk, api.RecoveryStandbyFailed, api.MachineAtRisk}
	standbyMissing = effect{api.SeverityRisk, api.RecoveryStandbyMissing, api.MachineAtRisk}
	firstSync      = effect{api.SeverityRisk, api.RecoveryFirstSync, api.MachineAtRisk}
	atRisk         = effect{api.SeverityRisk, "", api.MachineAtRisk}
	doubtful       = effect{api.SeverityWarning, "", api.MachineAtRisk}
	busy           = effect{"", "", api.MachineAtRisk}
	retired        = effect{"", api.RecoveryNotNeeded, api.MachineRetired}
	unknown        = effect{"", api.RecoveryUnknown, api.MachineUnknown}
)

func (j *judgement) checkCopies() {
	if len(j.out.Copies) == 0 {
		return
	}

	j.add(finding{
		effect:    twoCopies,
		rule:      api.RuleTwoCopies,
		text:      describe.TwoCopies(j.record),
		action:    describe.TwoCopiesAction(j.record),
		stopsPlan: true,
	})

	other, verb, command := j.out.Copies[0], "shutdown", ""
	if other.Power == rpc.SightingPaused {
		verb = "destroy"
	}
	if other.Domain != "" && other.Libvirt != "" {
		command = shell.Join("virsh", "-c", other.Libvirt, verb, "--domain", other.Domain)
	}

	j.setNext(command, other.Where())
}

// checkPlace reports whether the group is known to be with its gateway.
func (j *judgement) checkPlace() bool {
	e := j.Group.Elsewhere
	if describe.FailoverTerm(j.Cluster) != 0 || e != nil && e.FailedOver {
		j.add(finding{effect: effect{state: api.MachineFailedOver}})
	} else if e != nil {
		j.add(finding{effect: effect{state: api.MachineMoved}})
	}

	switch {
	case j.Unknown != "":
		j.out.Recovery.Loss = api.Loss{}
		j.add(finding{effect: unknown, text: j.Unknown})
	case e == nil:
		return true
	case e.Unknown:
		j.add(finding{effect: unknown, text: e.Text()})
	case e.Holder != "", !e.FailedOver && j.Standby == api.StandbyNone:
		j.add(finding{effect: retired, text: e.Text()})
	case e.FailedOver:
		j.report(unprotected, api.RuleUnprotected, "group "+j.name+" was failed over, and "+e.Protection(), e.Action())
	default: // the operator has asked for this state, so it raises an alert, but is no fault
		dismiss := api.Step("if the data needs no protection from Weir"+onGateway(j.Group), "weir migrate close "+shell.Word(j.Group.Name))
		j.report(movedAway, api.RuleUnprotected, "group "+j.name+" was cut over, and "+e.Protection(), api.Steps(e.Action(), dismiss))
	}

	return false
}

func (j *judgement) checkOperation() {
	if op := j.Operation; op.Interrupted {
		j.report(atRisk, api.RuleMachine, op.Text, op.Action)
	} else if op.Name == api.OperationRestore {
		j.add(finding{effect: busy, text: op.Text})
	} else if op.Name != api.OperationFailback && describe.Writer(j.record) != "" {
		j.checkWriter()
	}
}

// checkWriter reports the mark of a gateway that overwrites the machine's disks. A node cannot tell
// a running restore from one that has failed, so that is only a warning while the gateway is
// online.
func (j *judgement) checkWriter() {
	e := atRisk
	if j.Group.Gateway != nil && !j.Group.GatewayMissed() {
		e = doubtful
	}
	if op := j.record.GetWriter().GetOperation(); op == api.OperationRestore {
		j.out.Operation = op
	}

	j.add(finding{
		effect: e,
		rule:   api.RuleMachine,
		text:   describe.HalfWritten(j.record),
		action: describe.HalfWrittenAction(j.record),
		nextAt: "gateway " + describe.Writer(j.record) + ", or another one of its site if that host is lost",
	})
}

// checkReplication reports whether the group is replicated, or will be once its link works.
// Otherwise its lag and disks mean nothing.
func (j *judgement) checkReplication() bool {
	g, r := j.Group, &j.out.Recovery
	if g.GatewayMissed() {
		g.Recovery = *r
		j.add(finding{
			effect: unprotected,
			rule:   api.RuleGatewaySilent,
			text:   api.MissedGateway{g}.Text(),
			action: api.MissedGateway{g}.Action(j.Plans),
			next:   j.failoverCommand(),
			nextAt: "a node, if the home site is lost",
		})
	} else if j.out.Kind != "" && j.Cluster.GetHeadTime() == 0 && g.Committed.End == 0 {
		j.addFirstCopy()
	}

	switch c := g.Gateway; {
	case len(j.Volumes) == 0:
		j.add(finding{effect: retired, text: "it has no volumes"})
	case j.Purged:
		r.Time, r.Loss = time.Time{}, api.Loss{}
		j.report(unprotected, api.RuleUnprotected, "group "+j.name+" "+PurgedText, PurgedAction(g.Name, g.Volumes))
	case c != nil && c.Retired && j.Standby != api.StandbyNone:
		j.report(unprotected, api.RuleUnprotected, "gateway "+c.Name+" lacks group "+g.Name+": it has a new data directory, or its restore of the group is not complete",
			api.Step("to fetch it from the cluster"+onGateway(g), "weir group restore "+shell.Word(g.Name)+" --from "+shell.Word(g.ID)))
	case c != nil && !g.Awaited():
		r.StandbyRequired = false
		j.add(finding{effect: retired, text: c.Text(), stopsPlan: j.out.Kind != ""})
	case g.CutOff:
		j.report(unprotected, api.RuleProviders, j.subject()+" cannot reach the provider: "+g.ExposureText(), api.ReconnectAction)
		return true
	case g.Replication == "off":
		r.Loss = api.Loss{}
		j.report(unprotected, api.RuleUnprotected, "group "+j.name+" is not replicated, so its writes are on this gateway only", "start the gateway with --replication on")
	case g.Replication != "on" || len(g.Choices) > 0:
		j.report(unprotected, api.RuleReadOnly, "replication of "+j.subject()+" has stopped", g.Health.Action)
	default:
		return true
	}

	return false
}

func (j *judgement) addFirstCopy() {
	j.out.Recovery.Loss = api.Loss{}
	j.add(finding{effect: busy, firstCopy: true, text: "its first copy is not complete", next: j.detailsCommand()})
}

// checkPoints checks that the newest recovery point is readable and recent, and that more can
// follow.
func (j *judgement) checkPoints() {
	g, limit, isMachine := j.Group, j.LagLimit.Seconds(), j.out.Kind != ""
	if g.Quota != nil && g.Quota.Full {
		j.report(unprotected, api.RuleQuota, j.subject()+" has reached its quota, so the provider accepts no new points", api.QuotaAction(j.name))
	}

	j.checkReadable()

	if j.lacksProtector() {
		j.add(finding{
			effect:    unprotected,
			rule:      api.RuleUnprotected,
			stopsPlan: true,
			text:      "nothing copies machine " + j.out.Name + ", so a failover would lose all that it has written since its last round",
			action: api.Steps(api.Step("to protect it again"+onGateway(g), protectAgainCommand(j.record, g.Name)),
				api.Step("if it needs no protection any more, run on a provider node", "weir machine retire "+shell.Word(j.out.Name))),
		})
	}

	if g.LagSeconds > limit && isMachine { // a plan needs evidence of a recent round, so an unknown lag stops it too
		j.add(finding{text: "the last round of " + j.name + " is older than its limit of " + api.Age(limit), stopsPlan: true})
	}

	if g.LagSeconds > limit && !g.LagUnknown {
		j.add(finding{
			effect: behind,
			rule:   api.RuleLag,
			next:   j.detailsCommand(),
			text:   fmt.Sprintf("%s is %s behind, more than its limit of %s", j.subject(), api.Age(g.LagSeconds), api.Age(limit)),
			action: api.Step("to see what slows it down"+onGateway(g), "weir group lag "+shell.Word(g.Name)),
		})
	}
}

func (j *judgement) checkReadable() {
	text := "the newest recovery points of " + j.subject() + " cannot be read, because "
	switch stalled := j.Cluster.GetStalled(); {
	case j.Cluster.Obstacle() == nil:
	case stalled.GetFull():
		j.report(unprotected, api.FaultNodeFull, text+stalled.StallCause(), api.FullNodeAction)
	case stalled != nil:
		j.report(unprotected, api.FaultNodeLacks, text+stalled.StallCause(), "remove that cause; the nodes keep trying")
	default:
		j.report(unprotected, api.FaultNodeLacks, text+"data at the provider is damaged",
			api.Step("check the disks of the provider nodes; the gateway resends the affected blocks automatically. To repair from other nodes", "weir scrub"))
	}
}

// lacksProtector reports whether the group is the copy of a machine that nothing updates.
func (j *judgement) lacksProtector() bool {
	if p := j.Group.Protection; j.Group.Gateway == nil {
		return j.out.Kind != "" && (p == nil || p.Ended())
	}
	return j.out.Kind != "" && j.out.Protector == ""
}

// diskGaps lists the volumes that a failover would not yield, by cause.
type diskGaps struct {
	partial, failed, pending, missing []string

	failedRule string // the rule that reports the unusable disks
}

// countDisks fills in the standby fields of the recovery status.
func (j *judgement) countDisks() (gaps diskGaps) {
	r, usable, broken := &j.out.Recovery, map[string]bool{}, map[string]string{}
	r.StandbyUnknown = j.DisksUnknown

	for _, d := range j.Disks {
		switch volume := describe.UUID(d.GetDisk().GetVolume()); {
		case describe.UsableDisk(d.GetState()):
			usable[volume] = true
		case d.GetState() == api.DiskConflict:
			broken[volume] = api.RuleConflict
		default:
			broken[volume] = api.RuleDiskFailed
		}
	}

	for _, v := range j.Volumes {
		if v.Partial {
			gaps.partial = append(gaps.partial, v.Name)
		}
		if j.DisksUnknown {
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

func (j *judgement) checkDisks(gaps diskGaps) {
	if len(gaps.failed) > 0 {
		j.report(standbyFailed, gaps.failedRule, j.subject()+" has no usable standby disk for "+j.volumesText(gaps.failed),
			api.Step("to see what is wrong with the disks", "weir disk list"))
	}

	if r := j.out.Recovery; len(gaps.pending) > 0 {
		j.report(standbyMissing, api.RuleStandbyMissing, "group "+j.name+" lacks the standby disk that is configured for "+j.volumesText(gaps.pending),
			api.Step("correct the entry under disks in the configuration; to see why the disk was not added", "weir events"))
	} else if len(gaps.missing) > 0 && r.StandbyRequired {
		j.report(standbyMissing, api.RuleStandbyMissing, j.subject()+" has no standby disk for "+j.volumesText(gaps.missing),
			addDiskAdvice(j.Group, gaps.missing, r.StandbyVolumes > 0))
	}

	if len(gaps.partial) > 0 {
		if j.out.Kind != "" {
			j.addFirstCopy()
		}
		text := j.subject() + " cannot be recovered until the first sync of " + j.volumesText(gaps.partial) + " is complete"
		if j.out.Kind == "" && len(gaps.partial) < len(j.Volumes) {
			j.out.Recovery.Unsynced = gaps.partial
			text = j.volumesText(gaps.partial) + " of " + j.subject() + " cannot be recovered until the first sync is complete; the other volumes can be served"
		}
		j.report(firstSync, api.RuleUnprotected, text,
			api.Step("to follow its progress"+onGateway(j.Group), "weir wait "+shell.Word(gaps.partial[0])))
	}
}

// checkRounds checks the report of the machine's protector. Only its gateway has that report, and a
// node learns from the machine's record whether a disk is not copied.
func (j *judgement) checkRounds() {
	p := j.Group.Protection
	if p == nil {
		if j.record.GetUncopiedDisk() && j.out.Protector != "" && j.Group.Elsewhere == nil {
			j.reportAbout(j.out.Name, atRisk, "one of its disks is neither copied nor excluded",
				api.Step("for details"+onGateway(j.Group), j.detailsCommand()))
		}
		return
	}

	details := api.Step("for details", j.detailsCommand())
	if p.State == api.ProtectionFailing {
		j.report(atRisk, api.RuleMachine, "machine "+p.Machine+" gets no new recovery points: "+p.Reason, details)
	} else if p.Failing() { // a server may only be rebooting, so this is no risk until the machine is behind
		j.reportAbout(p.Machine, doubtful, p.Reason, details)
	}

	for _, text := range p.Warnings {
		if slices.Contains(p.Uncopied, text) {
			j.reportAbout(p.Machine, atRisk, text, details)
		} else {
			j.reportAbout(p.Machine, effect{severity: api.SeverityWarning}, text, details)
		}
	}
}

// checkRefusedDeletion reports a gateway's attempt on the group's history. It must not stop a plan,
// which may be needed next.
func (j *judgement) checkRefusedDeletion() {
	if k := j.Group.Kept; k != nil && k.Refused.Gateway != "" {
		j.report(effect{severity: api.SeverityRisk}, api.RuleDeletionRefused, k.Refused.Text(j.name),
			api.Step("if no administrator did this, assume a break-in. To see all requests of the gateway, run on each provider node",
				"weir audit --who "+shell.Word("gateway/"+k.Refused.Gateway)))
	}
}

// checkJournal reports a journal that is shorter than its rule. That is only a warning, because
// every stored point can still be recovered.
func (j *judgement) checkJournal() {
	kept := j.Group.Kept
	if kept == nil || kept.JournalLoss.Cause == "" {
		return
	}

	action := "only the stored recovery points of that time remain; if no administrator did this, assume a break-in"
	switch loss := kept.JournalLoss; loss.Cause {
	case api.LossSpace:
		action = "free space on " + loss.Node + ", or enlarge its disk"
	case api.LossQuota:
		action = api.QuotaAction(j.name)
	case api.LossDamage:
		action = api.Step("check the disk of "+loss.Node+"; to look for further damage", "weir scrub")
	}

	j.report(effect{severity: api.SeverityWarning}, api.RuleJournalShortened, kept.JournalLoss.Text(j.name), action)
}

// checkSuspect reports suspect points until they have expired. The gateway's warning about their
// cause may end earlier.
func (j *judgement) checkSuspect() {
	if len(j.Suspect) == 0 || len(j.Volumes) == 0 {
		return
	}
	if found := j.Suspect[len(j.Suspect)-1].Found; j.Group.Kept == nil || j.Group.Kept.Oldest.Before(found) {
		j.report(effect{severity: api.SeverityNotice}, api.RuleMachine,
			"machine "+j.out.Name+" has suspect recovery points: some from before "+api.TimeText(found)+" may be wrong",
			api.Step("to see which", "weir snapshot list "+shell.Word(j.name+"/"+j.Volumes[0].Name)))
	}
}

// checkEvidence checks what is not known, or has not been shown to work.
func (j *judgement) checkEvidence() {
	switch r := j.out.Recovery; {
	case j.DisksUnknown:
		j.add(finding{effect: unknown, text: "the state of its standby disks is not known"})
	case j.Group.LagUnknown:
		j.add(finding{effect: unknown, text: "its lag is not known"})
	case len(r.Lacking) > 0 || r.StandbyVolumes == 0:
		j.add(finding{effect: effect{recovery: api.RecoveryPointsOnly}, text: "a failover would have to write its disks first"})
	}

	if j.out.LastDrill == api.ResultFailed { // the health and the alert report the drill once, for the whole plan
		j.add(finding{
			effect: doubtful,
			rule:   api.RuleDrillFailed,
			text:   "it failed its last drill",
			nextAt: "a node",
			action: api.Step("to see why", "weir recovery report "+shell.Word(j.out.Plan)),
		})
	}
}
