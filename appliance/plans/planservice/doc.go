// Package planservice is the service for recovery plans at a provider node. It stores plans and
// their runs in Raft, checks their readiness, schedules drills, and gives package planrun the
// points and disks that a run needs.
//
// A request never executes a run itself. It only records the run, together with the node that must
// execute it. That node's loop keeps a worker for each of its unfinished runs, so a run resumes
// after a crash in the same way as it starts.
//
// A planned move waits for its cutovers before it gets a worker. The nodes order them (movenode.go).
// Attached volumes that are in no plan move with a temporary one (movevolumes.go).
//
// The stored members of a plan may be outdated. Service.view and Service.updatePlan compute them
// from the cluster's groups.
//
// # Invariants
//
//   - Every change is a compare-and-swap in Raft. A run is started or reopened together with a change of its plan's record, so two nodes
//     cannot both start one.
//   - While a run is executed, only its worker writes its record. Others end it with a stop request in the plan's record, and the worker
//     cannot record another step after that.
//   - A run's record exists before its pins and clones do, and their names follow from the record.
package planservice
