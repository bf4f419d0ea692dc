package exit

import (
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
)

// The exit codes. Help and docs/guide/commands.md list them.
const (
	OK          = 0
	Failed      = 1
	Usage       = 2
	Unavailable = 3
	NotFound    = 4
	Conflict    = 5
	Differs     = 6
	Timeout     = 7
	Denied      = 8
	Unhealthy   = 9
)

// Help lists the exit codes for weir --help.
const Help = `Exit codes: 0 done, 1 failed, 2 wrong usage, 3 the daemon or the provider can not be reached,
4 not found, 5 conflict with what exists, 6 content differs, 7 timed out, 8 not authorized, 9 not healthy (weir status --check).`

// ErrUsage marks an invalid command line.
var ErrUsage = errors.New("wrong usage")

// Code returns the exit code for err, which may be nil.
func Code(err error) int {
	for _, c := range []struct {
		err  error
		code int
	}{
		{nil, OK}, {ErrUsage, Usage}, {api.ErrInvalid, Usage}, {api.ErrTimeout, Timeout},
		{api.ErrUnavailable, Unavailable}, {api.ErrNotFound, NotFound}, {api.ErrConflict, Conflict},
		{api.ErrDiffers, Differs}, {api.ErrUnauthorized, Denied},
		{api.ErrForbidden, Denied}, {api.ErrStale, Conflict}, {api.ErrKeyReused, Conflict},
		{api.ErrTooLarge, Usage}, {api.ErrTooMany, Unavailable}, {ErrUnhealthy, Unhealthy},
	} {
		if errors.Is(err, c.err) {
			return c.code
		}
	}
	return Failed
}

// ErrUnhealthy reports that the daemon answers but is not healthy.
var ErrUnhealthy = errors.New("not healthy")

// JobError returns the error of a finished job, or nil if it succeeded.
func JobError(j api.Job) error {
	switch {
	case j.State == api.JobDone:
		return nil
	case j.Problem != nil:
		return fmt.Errorf("job %s: %w", j.ID, j.Problem)
	}
	return fmt.Errorf("job %s is %s", j.ID, j.State)
}
