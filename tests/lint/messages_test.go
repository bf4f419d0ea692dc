package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"testing"
)

var (
	textSearch  = regexp.MustCompile(`^strings\.(Contains|EqualFold|(Has|Cut)(Prefix|Suffix)|TrimPrefix|Cut|(Last)?Index|SplitN?)$`)
	messageExpr = regexp.MustCompile(`\.(Get)?(Error|Reason|Detail|Message|Advice)\b|\.(Get)?Text\b|^(message|reason|cause|problem)s?\b`)
	wordingExpr = regexp.MustCompile("^[\"`].*[a-zA-Z]{3}|\"[.:] \"|Err\\w*\\.Error\\(\\)|^\\w+Text$")
)

// readsMessages lists the files that may search messages for certain words, with the reason.
var readsMessages = map[string]string{
	"admin/api/problem.go":                        "Problem.Cause, which formats a message",
	"appliance/machine/machineservice/fitness.go": "stored definitions",
	"admin/strict/decode.go":                      "the YAML parser",
	"appliance/plans/planrun/platform.go":         "libvirt",
	"appliance/transfer/importer/image.go":        "qemu-img",
	"appliance/transfer/importer/unpack.go":       "xz",
	"appliance/restore/vmrestore/damage.go":       "qemu-img",
	"appliance/restore/vmrestore/examine.go":      "qemu-img",
	"raftstore/enroll/enroll.go":                  "crypto/tls",
	"target/shell/step.go":                        "the layout of a step, and not its words",
}

// comparesWording reports whether e compares a message with fixed words, or searches it for another
// message. It recognizes messages only by their names.
func comparesWording(e ast.Expr) bool {
	var text, words ast.Expr
	switch e := e.(type) {
	case *ast.CallExpr:
		if len(e.Args) >= 2 && textSearch.MatchString(types.ExprString(e.Fun)) {
			text, words = e.Args[0], e.Args[1]
			if messageExpr.MatchString(types.ExprString(text)) && messageExpr.MatchString(types.ExprString(words)) {
				return true
			}
		}
	case *ast.BinaryExpr:
		if e.Op == token.EQL || e.Op == token.NEQ {
			text, words = e.X, e.Y
		}
	}

	return text != nil && messageExpr.MatchString(types.ExprString(text)) && wordingExpr.MatchString(types.ExprString(words))
}

// Rewording a message must not change what Weir does.
func TestNoDecisionsByWording(t *testing.T) {
	for _, f := range tree(t) {
		if f.Go == nil || f.Generated || f.TestCode() || readsMessages[f.Path] != "" {
			continue
		}
		for n := range ast.Preorder(f.Go) {
			if e, ok := n.(ast.Expr); ok && comparesWording(e) {
				t.Errorf("%s: %s depends on the wording of a message; use a field or errors.Is", f.Path, types.ExprString(e))
			}
		}
	}
}

func TestComparesWording(t *testing.T) {
	for source, want := range map[string]bool{
		`strings.Contains(a.Text, "the failback of "+name)`:     true,
		`strings.Contains(d.GetError(), disk.ErrPlace.Error())`: true,
		`strings.Cut(problems[0], ". ")`:                        true,
		`strings.TrimPrefix(p.Detail, p.Title+": ")`:            true,
		`m.Reason == firstCopyText`:                             true,
		`strings.HasPrefix(m.Reason, p.Text)`:                   true,
		`m.Reason == ""`:                                        false,
		`last.Error() != err.Error()`:                           false,
		`strings.TrimSuffix(s.Text, ".")`:                       false,
		`strings.HasPrefix(path, "/dev/")`:                      false,
	} {
		if e, err := parser.ParseExpr(source); err != nil || comparesWording(e) != want {
			t.Errorf("%s: want %t; %v", source, want, err)
		}
	}
}
