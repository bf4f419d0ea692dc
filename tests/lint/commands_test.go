package lint

import (
	"go/parser"
	"go/token"
	"go/types"
	"strings"
	"testing"
)

func TestPrintedCommandsAreQuoted(t *testing.T) {
	for _, f := range tree(t) {
		if f.Go == nil || f.TestCode() {
			continue
		}
		for _, e := range UnquotedArguments(f) {
			line := 1 + strings.Count(string(f.Text[:e.Pos()-f.Go.FileStart]), "\n")
			t.Errorf("%s:%d: this value is part of a printed command; write shell.Word(%s)", f.Path, line, types.ExprString(e))
		}
	}
}

func TestUnquotedArguments(t *testing.T) {
	for source, want := range map[string]string{
		`f("group %s: run: weir disk add %s raw %s --node %s", a, b, shell.Word(c), d)`: "b d",
		`f(err, "run: "+"weir snapshot name %s@%d; %[1]s is lost", a, b)`:               "a",
		`"weir group lock " + shell.Word(a) + " --to " + b + "; then " + c`:             "b",
		`f("chown -R %d:%d %s", a, b, c)`:                                               "c",
		`f("weir wait %s reports why %s lags", quotedName, b)`:                          "",
		`f("weir migrate cutover%s", a)`:                                                "",
		`f("weir %s is ready", a)`:                                                      "",
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; var _ = "+source, 0)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, e := range UnquotedArguments(&File{Go: file}) {
			got = append(got, types.ExprString(e))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: found %q, want %q", source, got, want)
		}
	}
}
