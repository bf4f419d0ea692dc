package gate

import "github.com/weirstor/weir/admin/api"

// Kind is a kind of operation, and the index of its row in the conflict table.
type Kind int

// These kinds start through Gate.Begin.
const (
	StartMigration Kind = iota
	AbortMigration
	Cutover
	Failover // at a provider node; the subject is the group's UUID
	Failback // also reported from stored state, until the group is back
	Decide   // takeover, overwrite or restore, until the decision is recorded
	Replace  // restore of another group over one that still accepts writes
	Revert
	PreviewRevert
	Regroup
	FinishRegroup // the background retry of a move whose volume has arrived
	Import
	CreateVolume
	ChangeVolume // resize or delete
	DeleteGroup
	Freeze // the freeze and thaw hooks of a consistent snapshot
	StartProtection
	StopProtection
	RestoreMachine  // over its own disks; the subject is the VM's UUID
	RestoreCopy     // to a new VM, whose UUID is the subject
	MachineFailback // at the node and both gateways, and also reported from stored state; the subject is the group's UUID
	StartAtStandby  // at a provider node, a failover or its repetition without force; the subject is the group's UUID
	Adoption        // also reported from stored state, until the protector runs
	DropGroup       // the deletion of a machine's outdated copy, which is a step of an adoption or a failback
	Retire          // at a provider node, until the decision is recorded; the subject is the group's UUID
	DropRetired     // the deletion of a retired machine's copy at a gateway

	// These kinds are only reported from stored state, through Gate.Watch.
	ActiveMigration
	StoppedCutover // past its point of no return
	PendingDecision
	UnfinishedRevert
	UnfinishedRegroupIn  // the volume is here, and its old group still has a copy
	UnfinishedRegroupOut // the volume has left, and its old copy is still here
	MachineCopy          // the volumes are the copy of a machine, even if its protection has ended
	ActiveProtection
	UnfinishedRestore // the VM may be half-written
	UnfinishedCopy    // the new VM may be half-written

	numKinds
)

// row describes one kind of operation. In the texts, {group} stands for the group's name, and
// {subject} and {target} for the fields of Op.
type row struct {
	state  string // completes a refusal of another operation
	advice string // how to wait for this operation or cancel it

	blockedBy     []Kind // operations that keep this one from starting
	blockedBySame []Kind // operations that do so only if they have the same subject
	stopOnClose   bool   // Gate.Close cancels this operation and waits for it
}

const (
	retrySoon       = "try again in a moment"
	interrupt       = "wait for it to finish, or cancel it by interrupting the command that started it"
	regroupInFlight = "volume {subject} is moving between groups"
)

var (
	cancelJob      = api.Steps(api.Step(interrupt+"; if it runs as a job, find it with", "weir job list"), api.Step("then run", "weir job cancel JOB"))
	waitForRegroup = api.Step("the move finishes once both groups can commit, and the status shows a group that cannot; wait for it with", "weir wait {subject}")
	awaitRestore   = api.Step("wait for it to finish; the result is reported by", "weir events")
)

// needGroup lists the operations during which a group is neither deleted nor dropped.
var needGroup = []Kind{StartMigration, ActiveMigration, Failback, PendingDecision, Revert, UnfinishedRevert, Regroup, FinishRegroup, UnfinishedRegroupOut, Import,
	StartProtection, ActiveProtection, RestoreMachine, UnfinishedRestore, RestoreCopy, UnfinishedCopy}

// table is the conflict table. It is not symmetric: a cutover may start during a freeze, because it
// waits for the thaw hook, but a freeze may not start during a cutover. DeleteGroup, DropGroup and
// DropRetired block every kind without being listed.
var table = [numKinds]row{
	StartMigration: {
		state:     "a migration of group {group} is being started",
		advice:    retrySoon,
		blockedBy: []Kind{StartMigration, ActiveMigration, Regroup, FinishRegroup, UnfinishedRegroupIn, UnfinishedRegroupOut},
	},
	AbortMigration: {
		state:     "the migration of group {group} is being aborted",
		advice:    retrySoon,
		blockedBy: []Kind{Cutover, StoppedCutover},
	},
	Cutover: {
		state:       "a cutover of group {group} is running",
		advice:      cancelJob,
		stopOnClose: true,
		blockedBy: []Kind{Cutover, AbortMigration, Decide, Replace, Revert, UnfinishedRevert, Import, CreateVolume, ChangeVolume,
			StopProtection, RestoreMachine, UnfinishedRestore, MachineFailback, Adoption},
	},
	Failover: {
		state:         "a failover of group {subject} is running",
		advice:        cancelJob,
		blockedBySame: []Kind{Failover, Retire},
	},
	Failback: {
		state:     "a failback of group {group} is in progress",
		advice:    api.Steps(api.Step("see its progress with", "weir failback {group} --status"), api.Step("or cancel it with", "weir failback {group} --cancel")),
		blockedBy: []Kind{Cutover, StoppedCutover, MachineFailback},
	},
	Decide: {
		state:     "a restore, takeover or overwrite of group {group} is being started",
		advice:    retrySoon,
		blockedBy: []Kind{Cutover},
	},
	Replace: {
		state:  "a restore over group {group} is being started",
		advice: retrySoon,
		blockedBy: []Kind{Cutover, Regroup, FinishRegroup, UnfinishedRegroupOut, StartProtection, ActiveProtection,
			RestoreMachine, UnfinishedRestore, RestoreCopy, UnfinishedCopy, MachineFailback, Adoption},
	},
	Revert: {
		state:     "a revert in group {group} is running",
		advice:    cancelJob,
		blockedBy: []Kind{Cutover, Revert, Regroup, StartProtection, MachineCopy, Adoption},
	},
	PreviewRevert: {
		state:     "a dry run of a revert in group {group} is running",
		advice:    interrupt,
		blockedBy: []Kind{Regroup, MachineCopy},
	},
	Regroup: {
		state:       regroupInFlight,
		advice:      cancelJob,
		stopOnClose: true,
		blockedBy: []Kind{StartMigration, ActiveMigration, Failback, Decide, Replace, PendingDecision, Revert, PreviewRevert, UnfinishedRevert,
			StartProtection, MachineCopy, Adoption},
		blockedBySame: []Kind{Regroup, FinishRegroup, ChangeVolume},
	},
	FinishRegroup: {
		state:         regroupInFlight,
		advice:        waitForRegroup,
		stopOnClose:   true,
		blockedBy:     []Kind{StartMigration},
		blockedBySame: []Kind{Regroup, FinishRegroup},
	},
	Import: {
		state:         "volume {subject} is being imported into group {group}",
		advice:        cancelJob,
		stopOnClose:   true,
		blockedBy:     []Kind{Cutover, StartProtection, MachineCopy, Adoption},
		blockedBySame: []Kind{Import},
	},
	CreateVolume: {
		state:         "volume {subject} is being created in group {group}",
		advice:        retrySoon,
		blockedBy:     []Kind{Cutover, StartProtection, MachineCopy, Adoption},
		blockedBySame: []Kind{Import},
	},
	ChangeVolume: {
		state:         "volume {subject} is being resized or deleted",
		advice:        retrySoon,
		blockedBy:     []Kind{Cutover, RestoreMachine, UnfinishedRestore, MachineFailback, Adoption},
		blockedBySame: []Kind{Regroup, FinishRegroup, UnfinishedRegroupIn, UnfinishedRegroupOut},
	},
	DeleteGroup: {
		state:     "group {group} is being deleted",
		advice:    api.Step("check the result with", "weir group list"),
		blockedBy: append([]Kind{MachineFailback, Adoption}, needGroup...),
	},
	Freeze: {
		state:     "a consistent snapshot of group {group} is being taken",
		advice:    retrySoon,
		blockedBy: []Kind{Cutover},
	},
	StartProtection: {
		state:     "protection of machine {group} is being started",
		advice:    retrySoon,
		blockedBy: []Kind{Cutover, Failback, Replace, PendingDecision, Revert, UnfinishedRevert, Regroup, FinishRegroup, UnfinishedRegroupIn, UnfinishedRegroupOut, Import},
	},
	StopProtection: {
		state:     "protection of machine {group} is being stopped",
		advice:    retrySoon,
		blockedBy: []Kind{Cutover, RestoreMachine, UnfinishedRestore, MachineFailback},
	},
	RestoreMachine: {
		state:       "machine {group} is being restored",
		advice:      awaitRestore,
		stopOnClose: true,
		blockedBy:   []Kind{Cutover, Replace, ChangeVolume, StopProtection, RestoreMachine, MachineFailback, Adoption},
	},
	RestoreCopy: {
		state:         "machine {group} is being restored as VM {target}",
		advice:        awaitRestore,
		stopOnClose:   true,
		blockedBy:     []Kind{Replace},
		blockedBySame: []Kind{RestoreCopy},
	},
	MachineFailback: {
		state:         "machine {target} is part of a failback",
		advice:        retrySoon,
		blockedBy:     []Kind{Failback, Replace, ChangeVolume, StopProtection, RestoreMachine, UnfinishedRestore},
		blockedBySame: []Kind{Failover, Retire},
	},
	StartAtStandby: {
		state:         "the machine of group {subject} is being started at the standby site",
		advice:        retrySoon,
		blockedBySame: []Kind{MachineFailback, Retire},
	},
	Adoption: {
		state:     "machine {group} is being adopted",
		advice:    api.Steps(api.Step("wait for that, and look for obstacles with", "weir status"), api.Step("or give it up with", "weir protect stop {group}")),
		blockedBy: []Kind{Replace, RestoreMachine, UnfinishedRestore},
	},
	DropGroup: {
		state:     "the outdated copy of machine {group} is being deleted",
		advice:    retrySoon,
		blockedBy: needGroup,
	},
	Retire: {
		state:         "machine {target} is being retired",
		advice:        retrySoon,
		blockedBySame: []Kind{Failover, MachineFailback, StartAtStandby, Retire},
	},
	DropRetired: {
		state:     "machine {group} was retired, and its copy is being deleted",
		advice:    retrySoon,
		blockedBy: append([]Kind{MachineFailback, Adoption}, needGroup...),
	},

	ActiveMigration: {
		state:  "a migration of group {group} is active",
		advice: api.Steps(api.Step("finish it with", "weir migrate cutover --group {group}"), api.Step("or cancel it with", "weir migrate abort --group {group}")),
	},
	StoppedCutover: {
		state:  "the cutover of group {group} stopped after its point of no return",
		advice: api.Steps(api.Step("finish it with", "weir migrate cutover --group {group}"), api.Step("or take the group back with", "weir group takeover {group}")),
	},
	PendingDecision: {
		state:  "a restore, takeover or overwrite of group {group} is in progress",
		advice: api.Step("wait for it to finish; its progress is shown by", "weir group show {group}"),
	},
	UnfinishedRevert: {
		state:  "a revert in group {group} is not finished",
		advice: api.Step("wait for it to finish; if it has stopped, this command shows how to continue it", "weir status"),
	},
	UnfinishedRegroupIn:  {state: regroupInFlight, advice: waitForRegroup},
	UnfinishedRegroupOut: {state: regroupInFlight, advice: waitForRegroup},
	MachineCopy: {
		state:  "group {group} is the copy of a protected machine, and only the machine's protector may change it",
		advice: "to use the data, clone or export a recovery point, or fail over",
	},
	ActiveProtection:  {state: "machine {group} is protected", advice: api.Step("stop that first with", "weir protect stop {group}")},
	UnfinishedRestore: {state: "the restore of machine {group} is not complete, and a half-written VM cannot start", advice: awaitRestore},
	UnfinishedCopy:    {state: "the restore of machine {group} as VM {target} is not complete", advice: awaitRestore},
}
