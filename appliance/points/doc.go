// Package points serves the admin API for recovery points: Catalog lists, creates, names and
// deletes them, Scheduler creates and deletes snapshots on time, Policies manages retention, quotas
// and locks, and Reader returns their content as ranges, files, archives or images.
package points
