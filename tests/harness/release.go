package harness

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// Release is a published version of Weir, whose stored data this tree must open.
type Release struct {
	Version string
	Commit  string // full hash
}

// Releases lists all releases, oldest first. The documentation of package tests/compat says how to
// add one.
func Releases() []Release {
	return []Release{
		{"0.1.0", "3345a03d3bef14b46c7108522f42c2897c74690a"},
		{"0.2.0", "aad0d14c61b4a4369c239d75e2d2fe49b4003279"},
		{"0.3.0", "2dc9edbbd596a4c066df3d1375b53425d577cf0b"},
		{"0.4.0", "2aa3036f1cabeae75633bf631051f43b9cd945c3"},
		{"0.5.0", "5a213dc8e4d0caa9139a30773b6943a404e51a93"},
		{"0.6.0", "91cb169dae4c5c296a01eeaf85e468995c0ff3e7"},
		{"0.7.0", "393c8804e26bb3fdc7b9a466cf84f989deeb8cc1"},
		{"0.8.0", "6b352b6cae0dafd6306e0ae97a859ac7e3cc9c74"},
		{"0.9.0", "8f587f4636dc4111697ff12568ea20fc439b553d"},
	}
}

// NewestRelease returns the only release whose programs must work together with this tree.
func NewestRelease() Release {
	all := Releases()
	return all[len(all)-1]
}

// ErrNoHistory means that the source tree is not a git checkout that has a release's commit.
var ErrNoHistory = errors.New("the git history is missing")

// Build returns the path of the release's binary, build/releases/COMMIT/weir. Unless that file
// exists, it builds it from the git history, and writes the output of the go command to log.
func (r Release) Build(ctx context.Context, log io.Writer) (string, error) {
	root, err := Root()
	if err != nil {
		return "", err
	}

	binary := filepath.Join(root, "build", "releases", r.Commit, "weir")
	if _, err := os.Stat(binary); err == nil {
		return binary, nil
	}

	if out, err := Run(ctx, "git", "-C", root, "cat-file", "-e", r.Commit+"^{commit}"); err != nil {
		if ctx.Err() != nil {
			return "", err
		}
		return "", fmt.Errorf("%w: release %s needs commit %s; in a shallow clone, run git fetch --unshallow: %s", ErrNoHistory, r.Version, r.Commit, out)
	}

	if err := os.MkdirAll(filepath.Dir(binary), 0o755); err != nil {
		return "", err
	}

	// Several tests need the same release. The first builds it, and the others wait.
	lock, err := os.Open(filepath.Dir(binary))
	if err != nil {
		return "", err
	}
	defer lock.Close()

	for errors.Is(unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB), unix.EWOULDBLOCK) && ctx.Err() == nil {
		fmt.Fprintln(log, "waiting for another build of release", r.Version)
		time.Sleep(2 * time.Second)
	}

	if _, err := os.Stat(binary); err == nil {
		return binary, nil
	}

	// The binary is built beside its final place and renamed, so that an interrupted build leaves
	// no partial file.
	src, err := os.MkdirTemp(filepath.Dir(binary), "_src")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(src)

	archive := filepath.Join(src, "source.tar")
	if _, err := Run(ctx, "git", "-C", root, "archive", "-o", archive, r.Commit); err != nil {
		return "", err
	}
	if _, err := Run(ctx, "tar", "-xf", archive, "-C", src); err != nil {
		return "", err
	}

	// Without -buildvcs=false the binary would report the commit of the enclosing checkout.
	cmd := exec.CommandContext(ctx, "go", "build", "-v", "-trimpath", "-buildvcs=false", "-o", "weir", "./cmd/weir")
	cmd.Dir = src
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOWORK=off", "GOGC=600", "GOMEMLIMIT=2GiB")
	cmd.Stdout, cmd.Stderr = log, log

	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("build of release %s: %w", r.Version, err)
	}
	if err := os.Rename(filepath.Join(src, "weir"), binary); err != nil {
		return "", err
	}
	return binary, nil
}
