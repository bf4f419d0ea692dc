package testenv

import (
	"context"
	"errors"
	"testing"
	"time"
)

// WaitLimit is far longer than any state takes to appear on a busy machine. It is shorter than the
// runner's limit for a hung test, so that the failure names the state.
const WaitLimit = 2 * time.Minute

// Poll calls check until it returns nil. If ctx ends first, Poll returns the last error of check.
// Tests use Eventually or Until, unless they need another time limit or wait outside the test's
// goroutine.
func Poll(ctx context.Context, check func() error) error {
	for start := time.Now(); ; {
		before := time.Now()
		err := check()
		if err == nil || ctx.Err() != nil {
			return err
		}
		// A cheap check is repeated within milliseconds. An expensive one, such as a command,
		// leaves most of the processor to the code under test.
		pause := max(100*time.Microsecond, min(time.Since(start)/20, 10*time.Millisecond), 10*time.Since(before))
		time.Sleep(min(pause, 200*time.Millisecond))
	}
}

// Eventually waits until check returns nil. After two minutes the test fails with the description
// of the expected state and the last error.
func Eventually(t testing.TB, state string, check func() error) {
	t.Helper()
	// The test's own context has already ended when cleanup functions run.
	ctx, cancel := context.WithTimeout(context.Background(), WaitLimit)
	defer cancel()
	if err := Poll(ctx, check); err != nil {
		t.Fatalf("waited %v for %q: %v", WaitLimit, state, err)
	}
}

var errNotReached = errors.New("the state was not reached")

// Until is Eventually for a condition that has no error to report.
func Until(t testing.TB, state string, reached func() bool) {
	t.Helper()
	Eventually(t, state, func() error {
		if !reached() {
			return errNotReached
		}
		return nil
	})
}

// ProgressMarker starts the message that Progress logs.
const ProgressMarker = "progress: "

// Progress logs that a long test has completed a step. The runner treats a test as hung if it
// neither calls Progress nor starts a subtest for almost three minutes.
func Progress(t testing.TB, format string, args ...any) {
	t.Helper()
	t.Logf(ProgressMarker+format, args...)
}
