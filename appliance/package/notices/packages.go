package main

import (
	"bytes"
	"cmp"
	"debug/buildinfo"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// goPackage is a package as `go list -json` describes it.
type goPackage struct {
	Dir        string
	Root       string // the directory of its module, or GOROOT
	Module     module
	Standard   bool
	EmbedFiles []string // relative to Dir
}

type module struct{ Path, Version string }

func (m module) String() string { return strings.TrimSpace(m.Path + " " + m.Version) }

// linkedPackages returns the packages of a binary. Those of the standard library are given the
// module "Go".
func linkedPackages(binary string) ([]goPackage, error) {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return nil, err
	}

	cmd := exec.Command(cmp.Or(os.Getenv("GO"), "go"), "list", "-deps", "-json=Dir,Root,Module,Standard,EmbedFiles", info.Path)
	cmd.Env, cmd.Stderr = os.Environ(), os.Stderr

	for _, s := range info.Settings {
		if s.Key == "CGO_ENABLED" || s.Key == "GOOS" || s.Key == "GOARCH" { // they select files, and thereby imports
			cmd.Env = append(cmd.Env, s.Key+"="+s.Value)
		}
	}

	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("listing the packages of %s: %w", info.Path, err)
	}

	var packages []goPackage
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); {
		var p goPackage
		if err := d.Decode(&p); err != nil {
			return nil, fmt.Errorf("decoding the output of go list: %w", err)
		}
		if p.Standard {
			p.Module = module{"Go", strings.TrimPrefix(info.GoVersion, "go")}
		}
		packages = append(packages, p)
	}

	for _, dep := range info.Deps {
		linked := module{dep.Path, dep.Version}
		if !slices.ContainsFunc(packages, func(p goPackage) bool { return p.Module == linked }) {
			return nil, fmt.Errorf("%s links %s, but this source tree does not; build the binary again", binary, linked)
		}
	}

	return packages, nil
}
