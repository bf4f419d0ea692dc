// Package protectservice is the gateway's side of protecting a running machine: it receives the
// rounds that package protect sends.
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
// A goroutine that needs several locks must take them in the following order, or it can deadlock:
//
//  1. machine.changing serializes the start and the end of the protection and of its rounds.
//  2. The lock of group.Set.BeginChange serializes changes to the set of groups and volumes.
//  3. machine.writing is read-locked while a call of a round uses a volume.
//  4. machine.storing serializes the writes of the record.
//  5. machine.mu guards the open round, the requests and the reports of the protector.
package protectservice
