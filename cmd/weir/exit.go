package main

import (
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
)

// The exit codes; docs and --help name them.
const (
	exitOK          = 0
	exitFailed      = 1
	exitUsage       = 2
	exitUnavailable = 3
	exitNotFound    = 4
	exitConflict    = 5
	exitDiffers     = 6
	exitTimeout     = 7
	exitDenied      = 8
	exitUnhealthy   = 9
)

const exitHelp = `Exit codes: 0 done, 1 failed, 2 wrong usage, 3 the daemon or the provider can not be reached,
4 not found, 5 conflict with what exists, 6 content differs, 7 timed out, 8 not authorized, 9 not healthy (weir status --check).`

// errUsage marks what cobra refuses.
var errUsage = errors.New("wrong usage")

func exitCode(err error) int {
	for _, c := range []struct {
		err  error
		code int
	}{
		{nil, exitOK}, {errUsage, exitUsage}, {api.ErrInvalid, exitUsage}, {api.ErrTimeout, exitTimeout},
		{api.ErrUnavailable, exitUnavailable}, {api.ErrNotFound, exitNotFound}, {api.ErrConflict, exitConflict},
		{api.ErrDiffers, exitDiffers}, {api.ErrUnauthorized, exitDenied},
		{api.ErrForbidden, exitDenied}, {api.ErrStale, exitConflict}, {api.ErrKeyReused, exitConflict},
		{api.ErrTooLarge, exitUsage}, {api.ErrTooMany, exitUnavailable}, {errUnhealthy, exitUnhealthy},
	} {
		if errors.Is(err, c.err) {
			return c.code
		}
	}
	return exitFailed
}

// errUnhealthy says that the system is reached and not well.
var errUnhealthy = errors.New("not healthy")

// jobError is what a job that has ended is for the exit code.
func jobError(j api.Job) error {
	switch {
	case j.State == api.JobDone:
		return nil
	case j.Problem != nil:
		return fmt.Errorf("job %s: %w", j.ID, j.Problem)
	}
	return fmt.Errorf("job %s is %s", j.ID, j.State)
}
