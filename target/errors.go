package target

import (
	"errors"
	"fmt"

	"github.com/weirstor/weir/target/errkind"
)

// The errors that a Device may return, for frontends to translate. Anything else is treated as
// ErrIO.
var (
	ErrOutOfRange = errors.New("range lies outside the device")
	ErrReadOnly   = errors.New("device is read-only")
	ErrNoSpace    = errkind.Full.Errorf("no space left for the write")
	ErrNotFast    = errors.New("zeroes cannot be written faster than data")
	ErrFenced     = errors.New("writes are not accepted any more")
	ErrClosed     = errors.New("device is closed")
	ErrIO         = errors.New("input/output error")
)

// MediumError reports corruption in stored data: the content of [Off, Off+Len) cannot be read.
type MediumError struct {
	Off, Len int64 // bytes, on the device
	Err      error // the underlying error
}

func (e *MediumError) Error() string {
	return fmt.Sprintf("damaged data at %d+%d: %v", e.Off, e.Len, e.Err)
}

func (e *MediumError) Unwrap() []error { return []error{ErrIO, e.Err} }

// CheckRange returns an error that wraps ErrOutOfRange unless 0 ≤ off, 0 ≤ n and off+n ≤ size.
func CheckRange(off, n, size int64) error {
	if off < 0 || n < 0 || off > size || n > size-off {
		return fmt.Errorf("%w: %d+%d of %d bytes", ErrOutOfRange, off, n, size)
	}
	return nil
}
