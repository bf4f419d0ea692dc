// Package support builds the support bundle, an archive for remote troubleshooting. It contains the
// status, configuration, events, metrics, goroutine stacks, versions and the doctor's findings. It
// includes the names of volumes, hosts and configuration files, but no secrets: Redact removes
// possible secrets, and files that hold secrets are never read.
package support
