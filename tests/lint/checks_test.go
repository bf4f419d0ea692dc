package lint

import (
	"go/ast"
	"go/parser"
	"go/types"
	"regexp"
	"testing"
)

var (
	// precondition matches the functions whose error must stop an operation.
	precondition = regexp.MustCompile(`(^|\.)(?i:check|guard)\w*$`)
	// query matches the functions whose name says that they change nothing.
	query = regexp.MustCompile(`(^|\.)((?i:check)\w*|Validate|allowed|Errorf)$`)
)

// stepsAfterChecks returns the functions that are called in the arguments of cmp.Or after a
// precondition, and that may change something.
func stepsAfterChecks(root ast.Node) (steps []string) {
	for n := range ast.Preorder(root) {
		or, ok := n.(*ast.CallExpr)
		if !ok || types.ExprString(or.Fun) != "cmp.Or" {
			continue
		}

		checked := false
		for _, argument := range or.Args {
			call, ok := argument.(*ast.CallExpr)
			if !ok {
				continue
			}
			name := types.ExprString(call.Fun)
			if checked && !query.MatchString(name) {
				steps = append(steps, name)
			}
			checked = checked || precondition.MatchString(name)
		}
	}

	return steps
}

// cmp.Or(check(), step()) reads as if a failed check prevented the step, but Go evaluates all
// arguments of a call.
func TestFailedCheckPreventsTheNextStep(t *testing.T) {
	for _, f := range tree(t) {
		if f.Go == nil || f.TestCode() {
			continue
		}
		for _, step := range stepsAfterChecks(f.Go) {
			t.Errorf("%s: %s runs even if the check before it in cmp.Or fails; return the check's error first", f.Path, step)
		}
	}
}

func TestStepsAfterChecks(t *testing.T) {
	for source, want := range map[string]int{
		`cmp.Or(g.CheckWritable(), g.Hooks.Run(ctx))`:   1,
		`cmp.Or(f.guardLocked(ctx), open(), record(g))`: 2,
		`cmp.Or(checkName(name), g.CheckWritable())`:    0,
		`cmp.Or(write(f), f.Close())`:                   0,
	} {
		expression, err := parser.ParseExpr(source)
		if err != nil {
			t.Fatal(err)
		}
		if steps := stepsAfterChecks(expression); len(steps) != want {
			t.Errorf("%s: found %q, want %d steps", source, steps, want)
		}
	}
}
