// Package failover fails a group over to its standby disks when its gateway is lost. It runs at a provider node, and every step can be
// repeated.
package failover
