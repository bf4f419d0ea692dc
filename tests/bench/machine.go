package main

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"
)

// machine describes where, when and at which commit a table was measured.
func machine() string {
	return origin() + ", " + time.Now().UTC().Format(time.DateOnly) + "."
}

// origin names the processor and the commit. Figures of different origins cannot be compared.
func origin() string {
	model := "unknown processor"
	if b, err := os.ReadFile("/proc/cpuinfo"); err == nil {
		if _, rest, found := strings.Cut(string(b), "model name"); found {
			line, _, _ := strings.Cut(rest, "\n")
			model = strings.TrimSpace(strings.TrimLeft(line, "\t: "))
		}
	}
	return fmt.Sprintf("%s, %d cores, %s, %s", model, runtime.NumCPU(), runtime.Version(), commit())
}

// commit names the commit of the working tree.
func commit() string {
	hash, err := exec.Command("git", "rev-parse", "--short=8", "HEAD").Output()
	if err != nil {
		return "unknown commit"
	}
	return "commit " + strings.TrimSpace(string(hash))
}

// releaseName is what the tables call harness.NewestRelease.
const releaseName = "the newest release"
