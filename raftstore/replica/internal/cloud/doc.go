// Package cloud keeps a node's blocks in the bucket that the cluster shares.
//
// The Uploader copies live blocks from local store packs into objects. When the cluster has agreed on an object, the Indexer on
// each replica redirects its index entries to the object, which frees the local packs. The ManifestWriter uploads each group's
// list of points. Objects is the table of objects that all three use.
//
// The cluster deletes an object in two steps. It first condemns the object, after which no new entry may refer to it. It deletes
// the object when the nodes have confirmed that their durable state has no reference to it.
package cloud
