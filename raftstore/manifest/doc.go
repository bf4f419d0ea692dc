// Package manifest stores the history of each group's recovery points, its manifest, in the
// cluster's bucket. The points can be recovered from it if the nodes that know them are lost.
// docs/dev/formats/store.md, section 2.2, specifies the format.
//
// A manifest consists of two streams: the snapshot index's data about the points, and a description
// of the group that is opaque to this package. Each stream is stored in parts. A manifest is
// complete once its last part is stored, and the previous manifest is then removed.
package manifest
