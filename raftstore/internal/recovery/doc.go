// Package recovery rebuilds the snapshot index and the State of a stopped node from its store packs and from the manifests
// in the bucket.
package recovery
