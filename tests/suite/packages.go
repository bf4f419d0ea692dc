package suite

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// Package is a package that has tests.
type Package struct {
	Path         string // relative to the module's root, such as "raftstore/meta"
	Tests        []Test
	TestImports  []string // import paths
	Concurrent   bool     // the package or its tests start goroutines
	RaceSoakOnly bool     // the directive RaceSoakOnly applies to all tests that have no other
}

// External reports whether the package's tests only drive other processes or read the source, so
// that the race detector would see no product code.
func (p *Package) External() bool {
	name, ok := strings.CutPrefix(p.Path, "tests/")
	return ok && slices.Contains([]string{"system", "operator", "site", "browser", "lint", "packaged", "follow", "restore"}, name)
}

// Mode is one way to run a test.
type Mode struct {
	Short bool // with -short
	Race  bool // with the race detector
}

// Modes returns the ways in which the tier runs a test of the package.
func (p *Package) Modes(t Test, tier Tier) []Mode {
	var modes []Mode
	if tier == t.FirstTier() || tier == Full {
		modes = append(modes, Mode{Short: tier != Full})
	}
	if tier >= t.FirstTier() && p.race(t, tier) {
		modes = append(modes, Mode{Short: true, Race: true})
	}
	return modes
}

func (p *Package) race(t Test, tier Tier) bool {
	switch {
	case tier == Quick || p.External() || t.Race == NoRace || t.Tier == Heavy:
		return false
	case t.Race == Race:
		return true
	default:
		return p.Concurrent && (tier == Soak || !p.RaceSoakOnly && t.Race != RaceSoakOnly)
	}
}

// listed is the part of the output of `go list` that Load reads.
type listed struct {
	Dir                                string
	Module                             struct{ Dir string }
	GoFiles, TestGoFiles, XTestGoFiles []string
	TestImports, XTestImports          []string
}

// Load returns the packages that match the patterns and have tests. Patterns are those of the go
// command.
func Load(ctx context.Context, patterns ...string) ([]*Package, error) {
	const fields = "-json=Dir,Module,GoFiles,TestGoFiles,XTestGoFiles,TestImports,XTestImports"
	cmd := exec.CommandContext(ctx, "go", append([]string{"list", fields}, patterns...)...)
	cmd.Stderr = os.Stderr

	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list %s: %w", strings.Join(patterns, " "), err)
	}

	var packages []*Package
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var l listed
		if err := decoder.Decode(&l); err != nil {
			return nil, fmt.Errorf("output of go list: %w", err)
		}
		p, err := l.parse()
		if err != nil {
			return nil, err
		}
		if len(p.Tests) > 0 {
			packages = append(packages, p)
		}
	}

	return packages, nil
}

func (l listed) parse() (*Package, error) {
	path, err := filepath.Rel(l.Module.Dir, l.Dir)
	if err != nil {
		return nil, err
	}

	p := &Package{Path: path, TestImports: slices.Concat(l.TestImports, l.XTestImports)}
	for _, name := range slices.Concat(l.GoFiles, l.TestGoFiles, l.XTestGoFiles) {
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(l.Dir, name), nil, parser.ParseComments)
		if err != nil {
			return nil, err
		}

		p.Concurrent = p.Concurrent || startsGoroutines(file)
		if !strings.HasSuffix(name, "_test.go") {
			continue
		}

		p.RaceSoakOnly = p.RaceSoakOnly || raceSoakOnly(file)
		tests, err := Tests(file)
		if err != nil {
			return nil, fmt.Errorf("%s/%s: %w", path, name, err)
		}

		p.Tests = append(p.Tests, tests...)
	}

	return p, nil
}
