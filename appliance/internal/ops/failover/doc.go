// Package failover fails groups over to their standby disks when their gateway is lost. It runs at a provider node, and every step
// can be repeated.
package failover
