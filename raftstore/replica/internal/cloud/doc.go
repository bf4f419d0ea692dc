// Package cloud keeps a node's blocks in the bucket that the cluster shares.
//
// The Uploader copies live blocks from local store packs into objects. When the cluster has agreed
// on an object, the Indexer on each replica redirects its index entries to the object, which frees
// the local packs. The ManifestWriter uploads each group's list of points. Objects is the table of
// objects that all three use.
//
// The cluster deletes an object in two steps. It first condemns the object, after which no new
// entry may refer to it. It deletes the object when the nodes have confirmed that their durable
// state has no reference to it.
//
// Uploads overlap, and the cluster may agree on the objects in any order. An object refers only to
// objects that this node has indexed.
//
// # Existing content is not a backlog
//
// The packs from before the switch to a bucket are uploaded in batches of about 64 MiB, with all
// new packs before each batch. While it sends its first object, the uploader holds 7 MB of live heap
// for 1 GiB of highly compressible content, and the same for 10 GiB. TestUploaderMemoryIsBounded
// measures that.
package cloud
