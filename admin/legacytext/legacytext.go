package legacytext

import (
	"regexp"
	"strings"
)

var stalledFailback = regexp.MustCompile(`the failback of ((?:plan|machine) .+?) is held up: `)

// StalledFailback returns the title of the failback that an alert of release 0.5.0 or earlier
// reports as stalled, or "".
func StalledFailback(alert string) string {
	if match := stalledFailback.FindStringSubmatch(alert); match != nil {
		return match[1]
	}
	return ""
}

// PlaceRefused reports whether a disk's error from a node of release 0.5.0 or earlier means that
// the node does not allow its place.
func PlaceRefused(diskError string) bool {
	return strings.Contains(diskError, "not a place for disks")
}

// PlanCause removes the advice from a problem that a node of release 0.5.0 or earlier has found in
// a recovery plan.
func PlanCause(problem string) string {
	cause, _, _ := strings.Cut(problem, ". ")
	return cause
}

// LacksStandbyField reports whether err is the reply of a gateway of release 0.3.0 to a request
// with a standby directory.
func LacksStandbyField(err error) bool {
	return err != nil && strings.Contains(err.Error(), `unknown field "standby"`)
}

// Unbootable reports whether a warning in a definition from an agent of release 0.5.0 or earlier
// means that the copy cannot boot.
func Unbootable(warning string) bool {
	return strings.HasPrefix(warning, "The boot disk is not among the protected disks") ||
		strings.HasPrefix(warning, "Weir defines virtual machines only for x86-64") ||
		strings.HasPrefix(warning, "The initramfs has no driver for virtio or SATA disks")
}

// PartlyProtected reports whether a warning from an agent of release 0.5.0 or earlier means that a
// mounted file system also lies on a disk that is not protected.
func PartlyProtected(warning string) bool {
	return strings.HasSuffix(warning, ", and not all of them are protected. Its copy may be unusable.")
}
