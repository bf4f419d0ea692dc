// Package monitor reports on the running system. Overview assembles status, health and support
// bundles from cached state, and Alerter evaluates the alert rules on that status.
package monitor
