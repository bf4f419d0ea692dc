// Package daemon implements the commands that run a daemon (weir up, gateway, provider and demo)
// and those that work on the data directory of a stopped provider (weir provider keys, index and
// recover).
package daemon
