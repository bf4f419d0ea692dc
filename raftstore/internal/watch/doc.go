// Package watch makes it cheap to poll a list, such as the groups or the standby disks. It reduces
// the replies to the items that have changed, and lets the callers share the nodes' reports.
package watch
