package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"syscall"
	"time"

	"github.com/weirstor/weir/tests/suite"
	"github.com/weirstor/weir/tests/testenv"
)

// quickSeed is the seed of the quick tier. It is fixed so that a change is judged by the same random choices everywhere.
const quickSeed = 1

type options struct {
	tier      suite.Tier
	race      bool
	seed      uint64
	match     *regexp.Regexp
	count     int
	parallel  int
	hangLimit time.Duration
	patterns  []string
	testFlags []string
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	passed, err := run(ctx, parseFlags(os.Args[1:]))
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "runner:", err)
	}
	if !passed {
		os.Exit(1)
	}
}

func parseFlags(args []string) options {
	opt := options{match: regexp.MustCompile("")}
	if i := slices.Index(args, "--"); i >= 0 {
		args, opt.testFlags = args[:i], args[i+1:]
	}
	flags := flag.NewFlagSet("runner", flag.ExitOnError)
	full := flags.Bool("full", false, "run the full tier instead of the quick one")
	flags.BoolVar(&opt.race, "race", true, "use the race detector for the tests for which the tier asks for it")
	flags.Uint64Var(&opt.seed, "seed", 0, "seed of all random choices (default 1, or a new one with -full)")
	flags.Func("run", "run only the top-level tests that match this `regexp`", func(expr string) (err error) {
		opt.match, err = regexp.Compile(expr)
		return err
	})
	flags.IntVar(&opt.count, "count", 1, "run each test this many times, with consecutive seeds")
	flags.IntVar(&opt.parallel, "parallel", 5*runtime.GOMAXPROCS(0), "run at most this many tests at once")
	flags.DurationVar(&opt.hangLimit, "hang-limit", 170*time.Second, "end a test that makes no progress for this long")
	_ = flags.Parse(args) // It exits on an error.
	if opt.patterns = flags.Args(); len(opt.patterns) == 0 {
		opt.patterns = []string{"./..."}
	}
	if *full {
		opt.tier = suite.Full
		opt.seed = cmp.Or(opt.seed, 1+rand.Uint64N(1e9))
	}
	opt.seed = cmp.Or(opt.seed, quickSeed)
	return opt
}

// run reports whether all selected tests passed or were skipped.
func run(ctx context.Context, opt options) (passed bool, err error) {
	if _, err := os.Stat("go.mod"); err != nil {
		return false, errors.New("run this command in the root directory of the repository")
	}
	if err := setEnvironment(); err != nil {
		return false, err
	}
	packages, err := suite.Load(ctx, opt.patterns...)
	if err != nil {
		return false, err
	}
	jobs, fullOnly := plan(packages, opt)
	if len(jobs) == 0 {
		return false, fmt.Errorf("no test is selected (%d matching tests run only with -full)", fullOnly)
	}

	start := time.Now()
	fmt.Println("Building the tests.")
	if err := errors.Join(os.RemoveAll(logDir), os.MkdirAll(logDir, 0o755), build(ctx, jobs)); err != nil {
		return false, err
	}
	r := newReport(os.Stdout, jobs, fullOnly)
	r.buildTime = time.Since(start)

	start = time.Now()
	fmt.Printf("Running %d tests with seed %d. Their output is kept in %s.\n", len(jobs), opt.seed, logDir)
	schedule(ctx, jobs, opt.parallel, r.add)
	r.testTime = time.Since(start)
	r.summarize()
	if ctx.Err() != nil {
		return false, errors.New("interrupted before all tests had run")
	}
	return len(r.failed()) == 0, nil
}

// setEnvironment sets the variables that builds and tests inherit.
func setEnvironment() error {
	variables := map[string]string{
		// One build mode lets the product, the linters and the tests share the build cache.
		"CGO_ENABLED": "0",
		"GOFLAGS":     os.Getenv("GOFLAGS") + " -trimpath",
		// Programs such as mkfs.ext4 work on files without root, but are not in an ordinary user's path.
		"PATH": os.Getenv("PATH") + string(filepath.ListSeparator) + "/usr/sbin",
		// By default, a process with the race detector sleeps for a second when it exits.
		"GORACE": "atexit_sleep_ms=0 " + os.Getenv("GORACE"),
	}
	if _, set := os.LookupEnv(testenv.RequireVariable); !set && os.Getuid() == 0 {
		variables[testenv.RequireVariable] = "1"
	}
	for name, value := range variables {
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	return nil
}

// plan returns the jobs in the order in which they start, and the number of matching tests that the tier leaves out.
// Packages with long tests come first, so that short tests fill the end of the run.
func plan(packages []*suite.Package, opt options) (jobs []*job, fullOnly int) {
	weight := func(p *suite.Package) int {
		if p.External() {
			return 1000 + len(p.Tests)
		}
		return len(p.Tests)
	}
	slices.SortStableFunc(packages, func(a, b *suite.Package) int { return weight(b) - weight(a) })
	for _, p := range packages {
		for _, t := range p.Tests {
			switch {
			case !opt.match.MatchString(t.Name):
			case !t.In(opt.tier):
				fullOnly++
			default:
				for i := range opt.count {
					jobs = append(jobs, &job{
						pkg: p, name: t.Name, race: opt.race && p.Race(t, opt.tier), tier: opt.tier, seed: opt.seed + uint64(i),
						heavy: t.Directive == suite.Heavy, flags: opt.testFlags, hangLimit: opt.hangLimit,
					})
				}
			}
		}
	}
	return jobs, fullOnly
}
