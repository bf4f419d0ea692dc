// Package points serves the admin API for recovery points: Catalog lists, creates, names and deletes them, Policies manages retention,
// quotas and locks, and Reader returns their content as ranges, files or images.
package points
