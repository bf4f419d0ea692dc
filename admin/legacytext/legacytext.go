package legacytext

import (
	"regexp"
	"strings"
)

var stalledFailback = regexp.MustCompile(`the failback of ((?:plan|machine) .+?) is held up: `)

// StalledFailback returns the title of the failback that an alert of release 0.5.0 or earlier reports as stalled, or "".
func StalledFailback(alert string) string {
	if match := stalledFailback.FindStringSubmatch(alert); match != nil {
		return match[1]
	}
	return ""
}

// PlaceRefused reports whether a disk's error from a node of release 0.5.0 or earlier means that the node does not allow its place.
func PlaceRefused(diskError string) bool {
	return strings.Contains(diskError, "not a place for disks")
}

// PlanCause removes the advice from a problem that a node of release 0.5.0 or earlier has found in a recovery plan.
func PlanCause(problem string) string {
	cause, _, _ := strings.Cut(problem, ". ")
	return cause
}

// LacksStandbyField reports whether err is the reply of a gateway of release 0.3.0 to a request with a standby directory.
func LacksStandbyField(err error) bool {
	return err != nil && strings.Contains(err.Error(), `unknown field "standby"`)
}
