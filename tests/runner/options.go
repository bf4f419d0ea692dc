package main

import (
	"cmp"
	"errors"
	"flag"
	"math/rand/v2"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"time"

	"github.com/weirstor/weir/tests/suite"
)

// fixedSeed is the seed of the tiers that CI runs, so that a change is judged by the same random
// choices everywhere.
const fixedSeed = 1

const allPackages = "./..."

type options struct {
	tier      suite.Tier
	race      *bool // selects the runs with or without the race detector; nil selects both
	resume    bool
	seed      uint64
	match     *regexp.Regexp
	count     int
	parallel  int
	hangLimit time.Duration
	patterns  []string
	testFlags []string
}

// selectsAll reports whether the options select the whole tier, with the tests' default flags.
func (opt options) selectsAll() bool {
	return opt.race == nil && opt.match.String() == "" && slices.Contains(opt.patterns, allPackages) && len(opt.testFlags) == 0
}

func parseFlags(args []string) (options, error) {
	opt := options{match: regexp.MustCompile("")}
	if i := slices.Index(args, "--"); i >= 0 {
		args, opt.testFlags = args[:i], args[i+1:]
	}

	flags := flag.NewFlagSet("runner", flag.ExitOnError)
	extra := flags.Bool("extra", false, "run the extra tier instead of the quick one")
	full := flags.Bool("full", false, "run the full tier instead of the quick one")
	soak := flags.Bool("soak", false, "run the soak tier instead of the quick one")
	flags.BoolVar(&opt.resume, "resume", false, "with -full, continue the unfinished run, or start one that can be continued")

	flags.BoolFunc("race", "select only the runs with the race detector, or with -race=false only those without it", func(text string) error {
		race, err := strconv.ParseBool(text)
		opt.race = &race
		return err
	})

	flags.Uint64Var(&opt.seed, "seed", 0, "seed of all random choices (default 1, or a new one with -full and -soak)")
	flags.Func("run", "run only the top-level tests that match this `regexp`", func(expr string) (err error) {
		opt.match, err = regexp.Compile(expr)
		return err
	})

	flags.IntVar(&opt.count, "count", 1, "run each test this many times, with consecutive seeds")
	flags.IntVar(&opt.parallel, "parallel", 8*runtime.GOMAXPROCS(0), "run at most this many tests at once")
	flags.DurationVar(&opt.hangLimit, "hang-limit", 170*time.Second, "end a test that makes no progress for this long")
	_ = flags.Parse(args) // It exits on an error.

	if opt.patterns = flags.Args(); len(opt.patterns) == 0 {
		opt.patterns = []string{allPackages}
	}

	switch {
	case *full && *extra, *soak && (*full || *extra):
		return opt, errors.New("-extra, -full and -soak select different tiers; give only one of them")
	case opt.resume && !*full:
		return opt, errors.New("-resume needs -full, because the other tiers always run all of their tests")
	case opt.resume && opt.seed != 0:
		return opt, errors.New("-resume cannot be combined with -seed, because a resumed run keeps its seed")
	case *full:
		opt.tier = suite.Full
	case *soak:
		opt.tier = suite.Soak
	case *extra || opt.race != nil && *opt.race:
		opt.tier = suite.Extra
	}

	if opt.tier >= suite.Full {
		opt.seed = cmp.Or(opt.seed, 1+rand.Uint64N(1e9))
	}

	opt.seed = cmp.Or(opt.seed, fixedSeed)
	return opt, nil
}
