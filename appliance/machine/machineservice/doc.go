// Package machineservice describes the machines of the cluster. It keeps their records current with what
// this gateway knows, lists them for the API, and reads and sets their definitions. For a group
// without a definition, it detects the firmware from the partitions.
package machineservice
