// Package cloud connects a node to the S3 bucket in which the cluster keeps its store packs.
//
// Content is uploaded once for the whole cluster (package replica, docs/dev/decisions/bucket.md),
// and the State lists the objects. Bucket guards the requests of a node against a misconfigured
// bucket. Only the leader deletes, through the Collector. It deletes an object when all nodes that
// follow its group have confirmed that they no longer need it, or when it was uploaded but never
// registered.
package cloud
