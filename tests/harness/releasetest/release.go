package releasetest

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// Since returns the given release and all later ones.
func Since(version string) []harness.Release {
	all := harness.Releases()
	return all[slices.IndexFunc(all, func(r harness.Release) bool { return r.Version == version }):]
}

// buildLimit is far longer than the build of a release takes with an empty cache on a busy machine.
const buildLimit = 45 * time.Minute

// Binary returns the program of the newest release. The first call may download modules, so it must
// be made outside a test network.
func Binary(t *testing.T) string {
	t.Helper()
	testenv.Need(t, "git", "tar")
	release := harness.NewestRelease()

	var reporter sync.WaitGroup
	defer reporter.Wait()

	ctx, cancel := context.WithTimeout(t.Context(), buildLimit)
	defer cancel()

	reporter.Go(func() { // on a busy machine, one large package can keep the go command silent for minutes
		for backoff.Sleep(ctx, time.Minute) == nil {
			testenv.Progress(t, "still building release %s", release.Version)
		}
	})

	binary, err := release.Build(ctx, buildLog{t})
	if errors.Is(err, harness.ErrNoHistory) {
		t.Skip(err) // no package can supply the history to a source archive
	}

	must(t, err)
	return binary
}

// WithoutLeafKey is an environment variable that keeps a node of release 0.9.0 from creating its
// cluster's leaf key. The node takes itself for an appliance whose update is still on trial.
const WithoutLeafKey = "WEIR_SYSTEM_SOCKET=/nonexistent"

// buildLog logs the output of the go command as test progress.
type buildLog struct{ t *testing.T }

func (l buildLog) Write(p []byte) (int, error) {
	testenv.Progress(l.t, "go build: %s", bytes.TrimSpace(p))
	return len(p), nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
