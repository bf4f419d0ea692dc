package mirror

import (
	"errors"
	"slices"
	"syscall"
)

var (
	// ErrUnsupported is returned for an operation or a file that cannot be mirrored.
	ErrUnsupported = errors.New("cannot be mirrored to the other gateway of a pair")
	// ErrStalled means that the secondary did not answer, or did not accept data, within
	// Options.Timeout.
	ErrStalled = errors.New("the secondary does not answer")
	// ErrDiskHung is passed to Options.DiskFailed when the primary's disk makes no progress for
	// Options.HangTimeout.
	ErrDiskHung = errors.New("the local disk does not answer")
	// ErrClosed means that the primary has closed the link on purpose.
	ErrClosed = errors.New("the mirror link was closed")
	// ErrProtocol means that the other side has sent an invalid message.
	ErrProtocol = errors.New("invalid message on the mirror link")
)

// DiskError is returned by Serve when the secondary could not apply an operation, for example
// because its disk is full.
type DiskError struct{ Err error }

func (e *DiskError) Error() string { return "cannot update the mirrored copy: " + e.Err.Error() }

func (e *DiskError) Unwrap() error { return e.Err }

// diskErrnos are the errors with which Linux reports a failed device or a damaged file system.
var diskErrnos = []syscall.Errno{syscall.EIO, syscall.EROFS, syscall.EUCLEAN, syscall.EBADMSG, syscall.ENODATA, syscall.ENODEV,
	syscall.ENOLINK, syscall.EREMOTEIO, syscall.ESHUTDOWN, syscall.ESTALE, syscall.ETIMEDOUT}

// isDiskFailure reports whether err comes from a broken disk, as opposed to a full one or an
// invalid request.
func isDiskFailure(err error) bool {
	errno, ok := errors.AsType[syscall.Errno](err)
	return ok && slices.Contains(diskErrnos, errno)
}
