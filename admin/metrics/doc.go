// Package metrics turns an api.Status into samples for Prometheus. It counts nothing itself. Dashboards and rules read the metrics by
// name, so names and labels stay.
package metrics
