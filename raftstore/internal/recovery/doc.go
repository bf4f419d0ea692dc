// Package recovery rebuilds the snapshot index and the State of a stopped node from its store packs
// and from the manifests in the bucket.
//
// Source.Recover first chooses between the node's index and a rebuilt one, and determines which
// retained points that choice lacks. It changes nothing before then. If points are dropped, it
// preserves everything that a later recovery needs to bring them back.
package recovery
