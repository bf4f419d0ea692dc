// Package store owns the content in a node's data directory: the key ring, the wire packs and the
// local copies of groups. It enforces quotas and the limit on the upload backlog, applies Raft's
// commands to the copies (ApplyNotifier), and fetches missing content from other nodes
// (RemoteReplicas).
//
// # Deletion of wire packs
//
// One Raft entry deletes wire packs on all nodes, and it names only packs that no point needs. A
// node executes deletions in log order (PackDeleter), and each acknowledgement of a pack carries
// the log index that it has reached. If the acknowledgements of a commit are older than the last
// deletion, the leader collects them again. A pack that is stored while an old copy of it is being
// deleted is therefore never counted by mistake.
//
// The content of old points is in store packs, not in wire packs. Each node deletes a store pack on
// its own when no kept point needs any of its blocks (package replica).
package store
