// Package watch reduces the replies to callers that poll a list, such as the groups or the standby disks, to the items that
// have changed.
package watch
