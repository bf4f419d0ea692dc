package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"github.com/weirstor/weir/tests/harness"
)

// machine describes where, when and at which commit a table was measured.
func machine() string {
	model := "unknown processor"
	if b, err := os.ReadFile("/proc/cpuinfo"); err == nil {
		if _, rest, found := strings.Cut(string(b), "model name"); found {
			line, _, _ := strings.Cut(rest, "\n")
			model = strings.TrimSpace(strings.TrimLeft(line, "\t: "))
		}
	}
	today := time.Now().UTC().Format(time.DateOnly)
	return fmt.Sprintf("%s, %d cores, %s, %s, %s.", model, runtime.NumCPU(), runtime.Version(), commit(), today)
}

// commit names the commit of the working tree.
func commit() string {
	hash, err := exec.Command("git", "rev-parse", "--short=8", "HEAD").Output()
	if err != nil {
		return "unknown commit"
	}
	return "commit " + strings.TrimSpace(string(hash))
}

// releaseName is what the tables call the result of newestRelease.
const releaseName = "the newest release"

// newestRelease returns the binary with which this tree is compared.
func newestRelease(ctx context.Context) (string, error) {
	releases := harness.Releases()
	return releases[len(releases)-1].Build(ctx, os.Stderr)
}
