package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstor/weir/tests/suite"
)

const (
	binaryDir   = "build/test/bin"
	unoptimized = "-N -l -dwarf=false"
)

// raceFlags build with the race detector.
var raceFlags = []string{
	"-race",
	"-tags=pebblegozstd", // keeps Pebble on the product's zstd, and saves compiling the C library
	// The compressors access memory and convert an unsafe pointer for every few bytes, so they are
	// not instrumented. The detector therefore misses a race in which one of the two accesses is
	// inside a compressor.
	"-gcflags=github.com/klauspost/compress/...=-dwarf=false -d=checkptr=0 -race=false",
}

// raceEnvironment goes with raceFlags.
var raceEnvironment = []string{
	"CGO_ENABLED=1", // The race detector needs cgo.
	// The specialized allocators, which the compressors would call, do not tell the detector that
	// memory is reused. It would then report races with the previous owner.
	"GOEXPERIMENT=nosizespecializedmalloc",
}

// program is an executable that tests start.
type program struct {
	importer string     // suffix of the import path of the package through which tests start it
	tier     suite.Tier // the first tier that has it
	variable string     // passes the executable's path to the tests
	module   string
	source   string
	flags    []string // of go build
}

var (
	product = program{importer: "/tests/harness", variable: "WEIR_BINARY", module: ".", source: "./cmd/weir"}

	s3Server = program{
		importer: "/buckettest",
		tier:     suite.Extra,
		variable: "WEIR_S3_SERVER",
		module:   "tests/s3server",
		source:   "github.com/versity/versitygw/cmd/versitygw",
		flags: []string{
			// Most of the server's code is clients of other services. Optimizing them only costs
			// time.
			"-gcflags=github.com/aws/...=" + unoptimized,
			"-gcflags=github.com/Azure/...=" + unoptimized, "-gcflags=github.com/hashicorp/...=" + unoptimized,
		},
	}

	programs = []program{product, s3Server}
)

func (p program) neededBy(j *job) bool {
	return j.tier >= p.tier && slices.ContainsFunc(j.pkg.TestImports, func(i string) bool { return strings.HasSuffix(i, p.importer) })
}

// build builds everything that the jobs need, and sets the path of each job's test binary.
func build(ctx context.Context, jobs []*job) error {
	if err := buildPrograms(ctx, jobs); err != nil {
		return err
	}

	for _, b := range batches(jobs) {
		// The go command does not link a binary again if the existing file is up to date.
		cmd := goCommand(ctx, "test", "-c", "-vet=off", "-o", b.dir+"/")
		if b.race {
			cmd.Args = append(cmd.Args, raceFlags...)
			cmd.Env = append(cmd.Env, raceEnvironment...)
		}
		cmd.Args = append(cmd.Args, b.packages...)
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("building the tests: %w", err)
		}
	}

	return nil
}

func buildPrograms(ctx context.Context, jobs []*job) error {
	for _, p := range programs {
		if os.Getenv(p.variable) != "" || !slices.ContainsFunc(jobs, p.neededBy) {
			continue
		}

		binary, err := filepath.Abs(filepath.Join(binaryDir, path.Base(p.source)))
		if err != nil {
			return err
		}

		// Without the stamp of the commit, a binary and the passes that depend on it stay valid
		// across commits.
		args := slices.Concat([]string{"build", "-C", p.module, "-buildvcs=false", "-o", binary}, p.flags, []string{p.source})
		if err := goCommand(ctx, args...).Run(); err != nil {
			return fmt.Errorf("building %s: %w", p.source, err)
		}
		if err := os.Setenv(p.variable, binary); err != nil {
			return err
		}
	}

	return nil
}

func goCommand(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Env = append(os.Environ(), "GOGC=600", "GOMEMLIMIT=2GiB") // Fewer garbage collections make the compiler faster.
	cmd.Stderr = os.Stderr
	return cmd
}

// batch is the work of one `go test -c`.
type batch struct {
	dir      string
	race     bool
	packages []string
}

// batches groups the packages of the jobs, and sets the path of each job's test binary. The go
// command names a binary after the last element of the package's path, so packages that share this
// element go into different batches.
func batches(jobs []*job) []*batch {
	var all []*batch
	for _, j := range jobs {
		pattern, name := "./"+j.pkg.Path, path.Base(j.pkg.Path)
		collides := func(other string) bool { return other != pattern && path.Base(other) == name }
		i := slices.IndexFunc(all, func(b *batch) bool { return b.race == j.race && !slices.ContainsFunc(b.packages, collides) })
		if i < 0 {
			i = len(all)
			all = append(all, &batch{dir: fmt.Sprintf("%s/%v-%d", binaryDir, j.mode(), i), race: j.race})
		}
		if !slices.Contains(all[i].packages, pattern) {
			all[i].packages = append(all[i].packages, pattern)
		}
		j.binary = filepath.Join(all[i].dir, name+".test")
	}

	return all
}
