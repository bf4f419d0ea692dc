package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// installedPackages lists the Debian packages of this computer with their versions.
const installedPackages = "/var/lib/dpkg/status"

// inputs holds the digests of everything on which the results of tests depend, as it was when the
// runner started.
//
// A test binary logs the files that it opens, but not those that its child processes open. The key
// of a job therefore covers all files that a child process may read, and a pass additionally lists
// the files that the test itself has opened.
type inputs struct {
	root     string
	tree     map[string]string // digests of files and of directory listings, by path relative to root
	embedded map[string]bool   // files of the tree that reach tests inside a binary
	system   string            // digest of the user, the installed packages and the environment
	byBinary map[string]string // caches the part of the keys that the jobs of a test binary share
}

// embeddedFiles returns the absolute paths of the files that the module's packages embed.
func embeddedFiles(ctx context.Context) ([]string, error) {
	out, err := goCommand(ctx, "list", "-f", `{{range .EmbedFiles}}{{$.Dir}}/{{.}}{{"\n"}}{{end}}`, "./...").Output()
	if err != nil {
		return nil, fmt.Errorf("listing the embedded files: %w", err)
	}
	return strings.FieldsFunc(string(out), func(r rune) bool { return r == '\n' }), nil
}

// readInputs reads the source tree in the working directory.
func readInputs(ctx context.Context) (*inputs, error) {
	embedded, err := embeddedFiles(ctx)
	if err != nil {
		return nil, err
	}

	root, err := os.Getwd()
	if err != nil {
		return nil, err
	}

	in := &inputs{root: root, tree: map[string]string{}, embedded: map[string]bool{}, byBinary: map[string]string{}}
	for _, file := range embedded {
		in.embedded[strings.TrimPrefix(file, root+"/")] = true
	}

	if in.system, err = systemDigest(); err != nil {
		return nil, err
	}

	return in, filepath.WalkDir(".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case isOutput(name) && entry.IsDir():
			return fs.SkipDir
		case isOutput(name) || name == ".":
			return nil
		}

		listing := path.Dir(name) + "/"
		in.tree[listing] = digest(in.tree[listing], entry.Name())
		if entry.Type().IsRegular() {
			in.tree[name], err = fileDigest(name)
		}
		return err
	})
}

// isOutput reports whether a path of the tree is written by git, by builds or by tests.
func isOutput(name string) bool {
	return name == ".git" || name == "bin" || name == "build" || path.Base(name) == "node_modules" || strings.HasSuffix(name, "testdata/rapid")
}

func systemDigest() (string, error) {
	packages, err := fileDigest(installedPackages)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}

	parts := []string{fmt.Sprint(os.Getuid()), packages}
	for _, entry := range slices.Sorted(slices.Values(os.Environ())) {
		name, _, _ := strings.Cut(entry, "=")
		isProgram := slices.ContainsFunc(programs, func(p program) bool { return p.variable == name })
		affectsTests := strings.HasPrefix(name, "WEIR_") || strings.HasPrefix(name, "RAPID_") || name == "GODEBUG" || name == "GORACE"
		if affectsTests && !isProgram {
			parts = append(parts, entry)
		}
	}

	return digest(parts...), nil
}

// key identifies a job together with its binaries, and with the files that its child processes may
// read.
func (in *inputs) key(j *job) (string, error) {
	if _, found := in.byBinary[j.binary]; !found {
		executables := []string{j.binary}
		for _, p := range programs {
			if p.neededBy(j) {
				executables = append(executables, os.Getenv(p.variable))
			}
		}

		parts := []string{in.system}
		for _, executable := range executables {
			d, err := fileDigest(executable)
			if err != nil {
				return "", err
			}
			parts = append(parts, d)
		}

		for _, name := range slices.Sorted(maps.Keys(in.tree)) {
			if in.childMayRead(j, name) {
				parts = append(parts, name, in.tree[name])
			}
		}

		in.byBinary[j.binary] = digest(parts...)
	}

	return digest(append(j.arguments(), j.pkg.Path, fmt.Sprint(j.seed), in.byBinary[j.binary])...), nil
}

// childMayRead reports whether a process that the job starts may read a file of the tree.
func (in *inputs) childMayRead(j *job, name string) bool {
	switch {
	case strings.HasSuffix(name, "/") || strings.HasSuffix(name, "_test.go"):
		return false
	case product.neededBy(j):
		return true // These tests build programs and packages from the tree, and start themselves again in namespaces.
	case strings.Contains(name, "testdata/"):
		return strings.HasPrefix(name, path.Join(j.pkg.Path, "testdata")+"/")
	default:
		return path.Ext(name) != ".go" && path.Ext(name) != ".md" && !in.embedded[name]
	}
}

// opened returns the digests of the paths of the tree that a test has opened or examined. The log
// is that of -test.testlogfile, and dir is the directory in which the test started.
func (in *inputs) opened(log, dir string) map[string]string {
	files := map[string]string{}
	dir = filepath.Join(in.root, dir)
	for line := range strings.Lines(log) {
		operation, name, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		if !filepath.IsAbs(name) {
			name = filepath.Join(dir, name)
		}

		switch operation {
		case "chdir":
			dir = name
		case "open", "stat":
			if name, err := filepath.Rel(in.root, name); err == nil && filepath.IsLocal(name) {
				files[name] = in.digestOf(name)
			}
		}
	}

	return files
}

// unchanged reports whether a result of opened still describes the tree.
func (in *inputs) unchanged(files map[string]string) bool {
	for name, d := range files {
		if in.digestOf(name) != d {
			return false
		}
	}
	return true
}

// digestOf returns the digest of a file or directory, or an empty string if the tree does not have
// it.
func (in *inputs) digestOf(name string) string { return in.tree[name] + in.tree[name+"/"] }

func digest(parts ...string) string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q", parts)))
}

func fileDigest(name string) (string, error) {
	f, err := os.Open(name)
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }()
	hash := sha256.New()
	_, err = io.Copy(hash, f)
	return fmt.Sprintf("%x", hash.Sum(nil)), err
}
