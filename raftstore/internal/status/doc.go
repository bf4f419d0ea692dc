// Package status reports the condition of nodes and groups. Reporter describes this node to the
// other nodes, and Service combines the nodes' reports with the State for a client.
package status
