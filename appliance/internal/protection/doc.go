// Package protection is the gateway's side of protecting a running machine: it receives the rounds
// that package protect sends.
//
// The machine's group replicates in rounds (intercept.Rounds), so the gateway commits only sealed
// states, and the provider needs no notion of a round. Hosts cannot attach the group's volumes.
// Both stay so after protection has ended, because the volumes may still hold part of a round,
// until the group is restored or deleted.
//
//	Service   implements the API and protect.Target, and finds each machine's group
//	machine   the state of one open group: its record, the open round, and the requests for a round
//	system    what a machine needs from its group and the cluster
//	record    what survives a restart; it lies in the group's directory, so it is replaced together with the volumes
//	coverage  when each part of a volume was last compared with the machine; it is stored beside the record
//
// Locks are taken in this order: machine.changing, group.Set.BeginChange, machine.writing,
// machine.storing, machine.mu.
package protection
