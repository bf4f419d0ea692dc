// Package systemd implements socket activation, readiness notification and the watchdog on top of
// coreos/go-systemd. Without a service manager it does nothing.
package systemd
