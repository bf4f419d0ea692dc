// Package poison marks the sectors of a volume whose content is lost.
//
// A write that is damaged before it is replicated exists nowhere. Sending the previous content in
// its place would pass stale data off as good, and sending nothing would stop replication. The
// gateway therefore sends a poison sector: a fixed text that depends on the volume's lineage. To
// packs, state hashes, standby disks, reverts and moves it is ordinary content, so the loss stays
// recorded wherever the data goes. Code that returns data to a host or a user calls Read or Check,
// which turn poison into an I/O error.
//
// docs/dev/formats/README.md specifies the text.
package poison
