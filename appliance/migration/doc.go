// Package migration moves a group's servers to its standby disks, to a clone at a provider node (an
// instant cutover), or to another gateway (a handover). It performs the steps that package migrate
// sequences, and estimates how long a cutover would take.
package migration
