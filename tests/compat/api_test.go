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
)

var (
	writeAPI = flag.Bool("write-api", false, "record the offered API as that of the newest release")
	source   = flag.String("source", "../..", "root of the source tree whose API is checked or recorded")
)

const module = "github.com/weirstor/weir/"

// public are the packages that docs/dev/architecture.md offers to other programs.
var public = []string{"target", "target/nbd", "target/iscsi", "target/nbd/client", "admin/api", "admin/calls", "admin/client"}

// offeredByClient are the names in admin/client that a program needs to make any call.
var offeredByClient = []string{"Options", "New", "Client", "Close", "Do"}

// offered reports whether other programs may rely on a declaration or method of a public package.
// The functions and methods of admin/api are mostly the wording of messages, and are not offered.
func offered(o types.Object) bool {
	if !o.Exported() {
		return false
	}
	if o.Pkg() == nil { // the method of the built-in type error
		return true
	}

	switch o.Pkg().Path() {
	case module + "admin/api":
		_, isFunc := o.(*types.Func)
		return !isFunc
	case module + "admin/client":
		return slices.Contains(offeredByClient, o.Name())
	}
	return true
}

// TestReleasedGoAPI checks that programs written against the newest release still compile. Like the
// api directory of Go itself, testdata has a list with one line for each feature.
func TestReleasedGoAPI(t *testing.T) {
	t.Parallel()
	now := features{}
	for _, pkg := range load(t, *source) {
		now.addPackage(pkg)
	}

	file := "testdata/api-" + harness.NewestRelease().Version + ".list"
	if *writeAPI {
		if err := os.WriteFile(file, []byte(strings.Join(slices.Sorted(maps.Keys(now)), "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); !now.has(line) {
			t.Errorf("gone or changed: %s", line)
		}
	}
}

// TestEveryReleaseIsRecorded guards the tests that read all files of one kind. They must find the
// stored data of every release, and the interfaces of only the newest one.
func TestEveryReleaseIsRecorded(t *testing.T) {
	t.Parallel()
	for _, r := range harness.Releases() {
		if _, err := os.Stat("../../appliance/testdata/old/" + r.Version + ".tar.zst"); err != nil {
			t.Error(err)
		}
	}

	for _, pattern := range []string{
		"testdata/api-*.list",
		"../../cmd/weir/testdata/commands-*.list",
		"../../admin/testdata/openapi-*.json.gz",
		"../../admin/metrics/testdata/metrics-*.list",
		"../../appliance/config/testdata/keys-*.list",
	} {
		want := strings.Replace(pattern, "*", harness.NewestRelease().Version, 1)
		if found, err := filepath.Glob(pattern); !slices.Equal(found, []string{want}) {
			t.Errorf("found %q (%v), want only %s", found, err, want)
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
		if !offered(pkg.Scope().Lookup(name)) {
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
			if offered(m) {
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
