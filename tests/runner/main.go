package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/weirstor/weir/tests/suite"
	"github.com/weirstor/weir/tests/testenv"
)

func main() {
	opt, err := parseFlags(os.Args[1:])
	if err == nil {
		err = setEnvironment()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "runner:", err)
		os.Exit(2)
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	passed, err := run(ctx, opt)
	stop()

	if err != nil {
		fmt.Fprintln(os.Stderr, "runner:", err)
	}
	if !passed {
		os.Exit(1)
	}
}

// run reports whether all selected tests passed or were skipped.
func run(ctx context.Context, opt options) (passed bool, err error) {
	if _, err := os.Stat("go.mod"); err != nil {
		return false, errors.New("run this command in the root directory of the repository")
	}

	packages, err := suite.Load(ctx, opt.patterns...)
	if err != nil {
		return false, err
	}

	if opt.resume {
		if opt.seed, err = resumeSeed(opt.seed); err != nil {
			return false, err
		}
	}

	jobs, later := plan(packages, opt)
	if len(jobs) == 0 {
		return false, fmt.Errorf("no test is selected (%d matching tests run only with -extra or -full)", later)
	}

	start := time.Now()
	fmt.Println("Building the tests.")
	if err := prepareLogDir(); err != nil {
		return false, err
	}
	if err := build(ctx, jobs); err != nil {
		return false, err
	}

	r := newReport(os.Stdout, jobs, later)
	done := r.add
	if opt.resume {
		if jobs, done, err = resume(ctx, jobs, r); err != nil {
			return false, err
		}
	}

	r.buildTime = time.Since(start)

	start = time.Now()
	fmt.Printf("Running %d tests with seed %d. Their output is kept in %s.\n", len(jobs), opt.seed, logDir)
	schedule(ctx, jobs, opt.parallel, done)
	r.testTime = time.Since(start)
	r.summarize()

	switch {
	case ctx.Err() != nil:
		return false, errors.New("interrupted before all tests had run")
	case len(r.failed()) > 0:
		return false, nil
	case opt.resume && opt.selectsAll():
		return true, os.RemoveAll(resumeDir) // The run is complete, so the next one gets a new seed.
	default:
		return true, nil
	}
}

// prepareLogDir deletes the logs of earlier runs, unless a full run is unfinished.
func prepareLogDir() error {
	if _, err := os.Stat(resumeDir); err != nil {
		if err := os.RemoveAll(logDir); err != nil {
			return err
		}
	}
	return os.MkdirAll(logDir, 0o755)
}

// setEnvironment sets the variables that builds and tests inherit.
func setEnvironment() error {
	variables := map[string]string{
		// One build mode lets the product, the linters and the tests share the build cache.
		"CGO_ENABLED": "0",
		"GOFLAGS":     "-trimpath -gcflags=all=-dwarf=false -ldflags=-w " + os.Getenv("GOFLAGS"),
		// By default, a process with the race detector sleeps for a second when it exits.
		"GORACE": "atexit_sleep_ms=0 " + os.Getenv("GORACE"),
	}

	if _, set := os.LookupEnv(testenv.RequireVariable); !set && canInstall() {
		variables[testenv.RequireVariable] = "1"
	}

	for name, value := range variables {
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}

	return nil
}

// canInstall reports whether tests/install.sh can install the tests' prerequisites on this computer.
func canInstall() bool {
	_, err := exec.LookPath("dpkg-query")
	return err == nil && os.Getuid() == 0
}

// plan returns the jobs in the order in which they start, and the number of matching tests that
// only later tiers run. Packages with long tests come first, so that short tests fill the end of
// the run.
func plan(packages []*suite.Package, opt options) (jobs []*job, later int) {
	weight := func(p *suite.Package) int {
		if p.External() {
			return 1000 + len(p.Tests)
		}
		return len(p.Tests)
	}

	slices.SortStableFunc(packages, func(a, b *suite.Package) int { return weight(b) - weight(a) })

	for _, p := range packages {
		for _, t := range p.Tests {
			if !opt.match.MatchString(t.Name) {
				continue
			}
			if t.FirstTier() > opt.tier {
				later++
			}

			for _, mode := range p.Modes(t, opt.tier) {
				if opt.race != nil && *opt.race != mode.Race {
					continue
				}

				for i := range opt.count {
					jobs = append(jobs, &job{
						pkg:       p,
						name:      t.Name,
						short:     mode.Short,
						race:      mode.Race,
						tier:      opt.tier,
						seed:      opt.seed + uint64(i),
						heavy:     t.Tier == suite.Heavy,
						flags:     opt.testFlags,
						hangLimit: opt.hangLimit,
					})
				}
			}
		}
	}

	return jobs, later
}
