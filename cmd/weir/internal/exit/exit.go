package exit

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// The exit codes. Help and docs/reference/commands.md list them.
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
	Interrupted = 130 // as shells report SIGINT
)

// Help lists the exit codes for weir --help.
const Help = `Exit codes: 0 done, 1 failed, 2 wrong usage, 3 the daemon or the provider is unreachable or not ready,
4 not found, 5 conflict, 6 content differs or is damaged, 7 timed out, 8 not authorized,
9 not healthy (weir status --check), 130 interrupted.`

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
		{api.ErrTooLarge, Usage}, {api.ErrTooMany, Unavailable}, {ErrUnhealthy, Unhealthy}, {ErrInterrupted, Interrupted},
	} {
		if errors.Is(err, c.err) {
			return c.code
		}
	}

	return Failed
}

// ErrUnhealthy reports that the daemon answers but is not healthy.
var ErrUnhealthy = errors.New("not healthy")

// ErrInterrupted reports that SIGINT or SIGTERM ended a command before it had finished.
var ErrInterrupted = errors.New("interrupted")

// VerifyError returns nil only if a verification has compared everything, and found it equal.
func VerifyError(r api.VerifyResult) error {
	if !r.Equal {
		return fmt.Errorf("%w: see above", api.ErrDiffers)
	}

	for _, m := range r.Machines {
		if m.Error != "" {
			return api.Advise(fmt.Errorf("%w: machine %s was not compared in full with its copy: %s", api.ErrUnavailable, m.Machine, m.Error),
				"remove the cause, and repeat the command")
		}
	}
	return nil
}

// JobError returns the error of a finished job, or nil if it succeeded. A verification succeeds as
// in VerifyError.
func JobError(j api.Job) error {
	switch {
	case j.State == api.JobDone && j.Kind == calls.Verify.ID:
		var result api.VerifyResult
		if err := json.Unmarshal(j.Result, &result); err != nil {
			return fmt.Errorf("job %s: %w", j.ID, err)
		}
		return VerifyError(result)
	case j.State == api.JobDone:
		return nil
	case j.Problem != nil:
		return fmt.Errorf("job %s: %w", j.ID, j.Problem)
	}
	return fmt.Errorf("job %s is %s", j.ID, j.State)
}
