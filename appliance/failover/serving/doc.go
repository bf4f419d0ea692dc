// Package serving is a gateway's part of weir failover --serve. It answers the orders of package
// serveorder: it reports whether the gateway could serve a group, takes the group with a restore,
// and describes how hosts attach its volumes. When a move is finished, the former home gives up its copy.
package serving
