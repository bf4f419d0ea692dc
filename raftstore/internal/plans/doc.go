// Package plans answers the calls about recovery plans. It stores their documents in Raft without
// reading them, and routes a gateway's cutover of a plan to the node that starts the machines.
package plans
