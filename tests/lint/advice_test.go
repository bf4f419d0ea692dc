package lint

import (
	"go/parser"
	"go/token"
	"strings"
	"testing"
)

// mayEmbedCommands lists the files whose strings may have a command inside a sentence, with the
// reason.
var mayEmbedCommands = map[string]string{
	"admin/api/deprecated.go":                   "constants that earlier releases offered",
	"cmd/weir/internal/exit/exit.go":            "the help",
	"appliance/protect/server/prepare/files.go": "a comment in the files that it installs",
}

// A terminal user must be able to paste a command, the pages offer to copy it, and an appliance
// replaces it. All three need the command apart from its sentence.
func TestMessagesDoNotEmbedCommands(t *testing.T) {
	for _, f := range tree(t) {
		if f.Go == nil || f.Generated || f.TestCode() || mayEmbedCommands[f.Path] != "" {
			continue
		}
		for _, e := range EmbeddedCommands(f) {
			line := 1 + strings.Count(string(f.Text[:e.Pos()-f.Go.FileStart]), "\n")
			t.Errorf("%s:%d: this message has a command inside a sentence; use api.Step or shell.Step", f.Path, line)
		}
	}
}

func TestEmbeddedCommands(t *testing.T) {
	for source, want := range map[string]bool{
		`f("to list them, run: weir job list")`:                  true,
		`"to list them, run: " + "weir job list"`:                true,
		`f("%w: renew it with weir cert renew", err)`:            true,
		`"it needs a token (weir cluster token)"`:                true,
		`"otherwise weir failover --skip-compare saves time"`:    true,
		`"power it off: virsh -c " + uri + " destroy web"`:       true,
		`f("to undo it, run: %s", r.command(point))`:             true,
		`"to release it: " + shell.Join("rm", path)`:             true,
		`f("others may read it: chmod 600 %s", path)`:            true,
		`api.Step("run weir status, and then", "weir job list")`: true,
		`api.Step("to list them, run", "weir job list --json")`:  false,
		`"  weir protect vm --all"`:                              false,
		`"echo a | sudo weir protect server --token-file -"`:     false,
		`f("%w: weir is stopping", err)`:                         false,
		`"only weir gateway can belong to a pair"`:               false,
		`Command{Long: "Then run weir status."}`:                 false,
		`flags.StringVar(&v, "context", "", "see weir context")`: false,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; var _ = "+source, 0)
		if err != nil {
			t.Fatal(err)
		}
		if found := EmbeddedCommands(&File{Go: file}); (len(found) > 0) != want {
			t.Errorf("%s: found %d commands, want any: %t", source, len(found), want)
		}
	}
}
