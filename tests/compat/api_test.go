package compat

import (
	"flag"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/harness/releasetest"
)

var (
	writeAPI = flag.String("write-api", "", "record the exported API as that of release `VERSION`")
	source   = flag.String("source", "../..", "root of the source tree whose API is checked or recorded")
)

const module = "github.com/weirstor/weir/"

// public are the packages that docs/architecture.md offers to other programs.
var public = []string{"target", "target/nbd", "target/iscsi", "target/nbd/client", "admin/api", "admin/calls", "admin/client"}

// TestReleasedGoAPI checks that programs written against any release still compile. Like the api
// directory of Go itself, testdata has a list for each release with one line for each feature that
// the release added.
func TestReleasedGoAPI(t *testing.T) {
	t.Parallel()
	now := features{}
	for _, pkg := range load(t, *source) {
		now.addPackage(pkg)
	}

	added := maps.Clone(now)
	for _, r := range harness.Releases() {
		file := "testdata/api-" + r.Version + ".list"
		if r.Version == *writeAPI {
			if err := os.WriteFile(file, []byte(strings.Join(slices.Sorted(maps.Keys(added)), "\n")+"\n"), 0o644); err != nil {
				t.Fatal(err)
			}
			return
		}

		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}

		for line := range strings.Lines(string(text)) {
			line = strings.TrimSpace(line)
			delete(added, line)
			if !now.has(line) {
				t.Errorf("gone or changed since %s: %s", r.Version, line)
			}
		}
	}

	if *writeAPI != "" {
		t.Errorf("harness.Releases does not list %s", *writeAPI)
	}
}

// TestEveryReleaseIsRecorded checks that the tests which read all files of one kind do not miss a
// release.
func TestEveryReleaseIsRecorded(t *testing.T) {
	t.Parallel()
	for _, r := range harness.Releases() {
		for _, pattern := range []string{
			"cmd/weir/testdata/commands-%s.list", "admin/testdata/openapi-%s.json.gz",
			"admin/metrics/testdata/metrics-%s.list", "appliance/testdata/old/%s.tar.zst",
		} {
			if _, err := os.Stat(filepath.Join("../..", fmt.Sprintf(pattern, r.Version))); err != nil {
				t.Error(err)
			}
		}
	}

	for _, r := range releasetest.Since("0.4.0") {
		if _, err := os.Stat("../../appliance/config/testdata/keys-" + r.Version + ".list"); err != nil {
			t.Error(err)
		}
	}
}

// load reads the public packages of a source tree from the compiler's export data. It builds them
// as the binary is built, so that they are usually in the build cache.
func load(t *testing.T, root string) (loaded []*types.Package) {
	t.Helper()
	args := []string{"list", "-trimpath", "-export", "-f", "{{.ImportPath}} {{.Export}}"}
	for _, dir := range public {
		// Reading the directory also makes go test discard a cached result when a file in it
		// changes.
		if _, err := os.ReadDir(filepath.Join(root, dir)); err == nil {
			args = append(args, module+dir)
		}
	}

	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir, cmd.Env, cmd.Stderr = root, append(os.Environ(), "CGO_ENABLED=0"), &stderr

	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, &stderr)
	}

	files := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[path] = file
	}

	compiled := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(files[path]) })
	for path := range files {
		pkg, err := compiled.Import(path)
		if err != nil {
			t.Fatal(err)
		}
		loaded = append(loaded, pkg)
	}

	return loaded
}

// features is a set of lines, each of which states one thing that a program may rely on.
type features map[string]bool

// has reports whether a released feature is still offered. A declared field can stand in for a
// promoted one, but not the reverse, because a composite literal cannot name a promoted field. A
// method of T can stand in for a method of *T.
func (f features) has(line string) bool {
	return f[line] || f[strings.Replace(line, ": promoted ", ": field ", 1)] || f[strings.Replace(line, ": method *", ": method ", 1)]
}

func (f features) addPackage(pkg *types.Package) {
	w := walker{f, pkg}
	for _, name := range pkg.Scope().Names() {
		if !token.IsExported(name) {
			continue
		}

		switch o := pkg.Scope().Lookup(name).(type) {
		case *types.Const:
			w.add("const %s %s = %s", name, w.text(o.Type()), o.Val().ExactString())
		case *types.Var:
			w.add("var %s %s", name, w.text(o.Type()))
		case *types.Func:
			w.add("func %s%s", name, w.signature(o.Signature()))
		case *types.TypeName:
			w.addType(name, types.Unalias(o.Type()))
		}
	}
}

// walker adds the features of one package.
type walker struct {
	out features
	pkg *types.Package
}

func (w walker) add(format string, args ...any) {
	w.out[strings.TrimPrefix(w.pkg.Path(), module)+": "+fmt.Sprintf(format, args...)] = true
}

func (w walker) addType(name string, t types.Type) {
	declared := name
	if named, ok := t.(*types.Named); ok && named.TypeArgs().Len() == 0 {
		declared += w.typeParams(named.TypeParams())
	}

	switch u := t.Underlying().(type) {
	case *types.Struct:
		if w.add("type %s struct", declared); types.Comparable(t) {
			w.add("type %s is comparable", name)
		}
		w.addFields(name, t, u, map[*types.Struct]bool{})
	case *types.Interface:
		// All methods are on one line, because a new one breaks the implementations of other
		// programs.
		var methods []string
		for m := range u.Methods() {
			methods = append(methods, m.Name())
		}
		w.add("type %s interface { %s }", declared, strings.Join(methods, ", "))
	default:
		w.add("type %s %s", declared, w.text(u))
	}

	ofValue := types.NewMethodSet(t)
	for _, set := range []*types.MethodSet{ofValue, types.NewMethodSet(types.NewPointer(t))} {
		for s := range set.Methods() {
			m, receiver := s.Obj().(*types.Func), name
			if ofValue.Lookup(m.Pkg(), m.Name()) == nil {
				receiver = "*" + name
			}
			if m.Exported() {
				w.add("method %s.%s%s", receiver, m.Name(), w.signature(m.Signature()))
			}
		}
	}
}

// addFields adds the fields of s, which is t's struct or is embedded in it, as far as a selector on
// t reaches them.
func (w walker) addFields(name string, t types.Type, s *types.Struct, seen map[*types.Struct]bool) {
	seen[s] = true

	for field := range s.Fields() {
		if found, path, _ := types.LookupFieldOrMethod(t, true, w.pkg, field.Name()); found == field && field.Exported() {
			kind := "field"
			if len(path) > 1 {
				kind = "promoted"
			}
			w.add("%s %s.%s %s", kind, name, field.Name(), w.text(field.Type()))
		}

		inner := field.Type()
		if p, ok := inner.(*types.Pointer); ok {
			inner = p.Elem()
		}
		if embedded, ok := inner.Underlying().(*types.Struct); ok && field.Embedded() && !seen[embedded] {
			w.addFields(name, t, embedded, seen)
		}
	}
}

// text formats a type without the names of parameters, which may change.
func (w walker) text(t types.Type) string {
	if s, ok := t.(*types.Signature); ok {
		return "func" + w.signature(s)
	}
	return types.TypeString(t, func(p *types.Package) string {
		if p == w.pkg {
			return ""
		}
		return strings.TrimPrefix(p.Path(), module)
	})
}

func (w walker) signature(s *types.Signature) string {
	list := func(tuple *types.Tuple) (out []string) {
		for v := range tuple.Variables() {
			out = append(out, w.text(v.Type()))
		}
		return out
	}

	params := list(s.Params())
	if last := len(params) - 1; s.Variadic() {
		params[last] = "..." + strings.TrimPrefix(params[last], "[]")
	}

	text := w.typeParams(s.TypeParams()) + "(" + strings.Join(params, ", ") + ")"
	if s.Results().Len() > 0 {
		text += " (" + strings.Join(list(s.Results()), ", ") + ")"
	}
	return text
}

func (w walker) typeParams(list *types.TypeParamList) string {
	var params []string
	for p := range list.TypeParams() {
		params = append(params, p.Obj().Name()+" "+w.text(p.Constraint()))
	}
	if params == nil {
		return ""
	}
	return "[" + strings.Join(params, ", ") + "]"
}
