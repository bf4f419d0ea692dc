// Package bucket stores the store packs of a whole cluster as objects in one S3 bucket.
//
// The object names, below the configured prefix if there is one, are:
//
//	CLUSTER/bucket            16 bytes: the identity of this bucket, assigned by the cluster's leader
//	CLUSTER/packs/ab/01abcd…  a store pack: the directory is the first byte of its digest, the name is its pack ID
//	CLUSTER/keys/0123…        a wrapped data key that encrypts objects, named by its key ID
//	CLUSTER/past/GROUP/…      the history of a group's recovery points; see package manifest
//	CLUSTER/probe/NODE        written, read and deleted to test the bucket
//	CLUSTER/clock/NODE        written and deleted to read the server's clock
//
// A store pack in the bucket is immutable. Its name is the digest of its content, which includes a
// random nonce so that no name is ever reused. A Bucket cancels stalled calls, retries temporary
// failures, and reports when the server is unreachable. Cache stores ranges of objects on a local
// disk.
package bucket
