// Package serveorder defines the orders with which a node has a gateway of the standby site serve a
// group of attached volumes, and has the former home give the group up.
//
// The node adds a Request to the gateway's host record in Raft. The gateway finds it in its next
// poll of the cluster's status, and stores a Reply beside it. The node then removes the order.
// Every request can be repeated, so neither side keeps any state about orders. They are specified
// in docs/dev/formats/recovery.md.
//
// If a node needs to give a gateway a new kind of order, add an [Action] to this package instead of
// another channel between them.
package serveorder
