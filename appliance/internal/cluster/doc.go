// Package cluster is this process's client of the provider cluster. Client polls the cluster's
// status once a second and caches it for all groups. Pinner protects recovery points from retention
// while they are read, and Renewer keeps the process's certificates valid.
package cluster
