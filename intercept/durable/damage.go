package durable

import (
	"errors"
	"syscall"

	"github.com/weirstor/weir/target/errkind"
)

// MeansDamage reports whether the failure to open a third-party database is about the content of
// its files. It is false for an error of the environment, such as a full disk or a missing
// permission, and for a format that is too new.
func MeansDamage(err error) bool {
	if err == nil || errors.Is(err, errkind.Full) || errors.Is(err, errkind.Version) {
		return false
	}
	var errno syscall.Errno
	return !errors.As(err, &errno) || errno == syscall.EIO || errno == syscall.ENOENT || errno == syscall.EEXIST
}
