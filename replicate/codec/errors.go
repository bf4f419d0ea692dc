package codec

import (
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
)

// Errors for invalid packs. Each is wrapped with the frame and details. A format that is too new
// yields errkind.Version instead.
var (
	ErrCorrupt      = errors.New("encoded epoch is damaged")
	ErrBaseMismatch = errors.New("old content differs from what the epoch was encoded against")
)

// BaseMismatchError is an ErrBaseMismatch with an approximate location: at least one leaf block in
// the range has different old content.
type BaseMismatchError struct {
	Volume   ident.VolumeID
	Off, Len int64 // bytes
}

func (e *BaseMismatchError) Error() string {
	return fmt.Sprintf("%v: volume %s, bytes %d to %d", ErrBaseMismatch, e.Volume, e.Off, e.Off+e.Len)
}

// Is makes errors.Is(err, ErrBaseMismatch) true.
func (e *BaseMismatchError) Is(target error) bool { return target == ErrBaseMismatch }

func corrupt(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrCorrupt, fmt.Sprintf(format, args...))
}
