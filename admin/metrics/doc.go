// Package metrics converts an api.Status into Prometheus samples. It counts nothing itself.
// Dashboards and alert rules depend on the names and labels, so they must not change.
package metrics
