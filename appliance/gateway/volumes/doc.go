// Package volumes creates, imports, resizes and deletes volumes, and stores their individual
// settings.
package volumes
