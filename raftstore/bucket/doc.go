// Package bucket keeps the store packs of a whole cluster as objects of one bucket of an S3 server.
//
// The names below the configured prefix, if any:
//
//	CLUSTER/bucket            16 bytes: the identity of this bucket, given by the leader of the cluster
//	CLUSTER/packs/ab/01abcd…  an object: its folder is the first byte of its digest, its name its pack ID
//	CLUSTER/keys/0123…        a data key, wrapped, with which objects are encrypted; its name is the ID of the key
//	CLUSTER/probe/NODE        written, read and deleted to see whether the bucket works
//	CLUSTER/clock/NODE        written and deleted to learn the time of the server
//
// An object is never changed: its name is the digest of its bytes, and the bytes have a random number, so that the same
// name is never given twice. A Bucket ends calls in which nothing moves and tries again what may work later; it says when the
// bucket has stopped to answer. Cache keeps ranges of objects on local disk.
package bucket
