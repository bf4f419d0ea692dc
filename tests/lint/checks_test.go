package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// harmless matches the functions that may run after a failure: cleanup, checks without an
	// effect, and functions that create or return an error.
	harmless = regexp.MustCompile(`(^|\.)(` +
		`(?i:close|disconnect|stop|release|thaw|abort|abandon|discard)([A-Z]\w*)?|` +
		`Shutdown|Cancel|Munmap|Wait|` +
		`(?i:check|validate)([A-Z]\w*)?|` +
		`err|\w*Err(or)?|Errorf|errors\.New|context\.Cause|FromCluster|WithAdvice|Advise)$`)
	// removal matches the functions that delete. They are cleanup only if no step precedes them in
	// the same call, because Join(save(new), remove(old)) can lose both copies.
	removal = regexp.MustCompile(`(^|\.)(?i:remove)([A-Z]\w*)?$`)
	// errorName matches the variables, fields and methods that hold an error.
	errorName = regexp.MustCompile(`(\berr|Err)(\(\))?$`)
)

// stepsAfterFailure returns the calls in the arguments of errors.Join, and of cmp.Or with errors,
// that run even if an earlier argument is an error, and whose names do not show that they may.
func stepsAfterFailure(file *ast.File) (steps []*ast.CallExpr) {
	ast.PreorderStack(file, nil, func(n ast.Node, parents []ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		if !ok || !combinesErrors(call, parents) {
			return true
		}

		afterStep := false
		for i, argument := range call.Args {
			for _, inner := range callsIn(argument) {
				name := types.ExprString(inner.Fun)
				isCleanup := removal.MatchString(name) && !afterStep
				if isCleanup || harmless.MatchString(name) {
					continue
				}

				afterStep = true
				if i > 0 {
					steps = append(steps, inner)
				}
			}
		}

		return true
	})

	return steps
}

// callsIn returns the call that an argument consists of. It looks into errors.Join and cmp.Or, and
// into the last argument of fmt.Errorf, so that wrapping a step does not hide it.
func callsIn(argument ast.Expr) (calls []*ast.CallExpr) {
	call, ok := ast.Unparen(argument).(*ast.CallExpr)
	if !ok {
		return nil
	}

	switch types.ExprString(call.Fun) {
	case "errors.Join", "cmp.Or":
		for _, inner := range call.Args {
			calls = append(calls, callsIn(inner)...)
		}
		return calls
	case "fmt.Errorf":
		if strings.HasSuffix(types.ExprString(call.Args[0]), `%w"`) {
			return callsIn(call.Args[len(call.Args)-1])
		}
	}

	return []*ast.CallExpr{call}
}

// combinesErrors reports whether call is errors.Join, or cmp.Or with errors. The lint has no type
// information, so it recognizes errors by the arguments' names and by the use of the result.
func combinesErrors(call *ast.CallExpr, parents []ast.Node) bool {
	if name := types.ExprString(call.Fun); name != "cmp.Or" {
		return name == "errors.Join"
	}

	isError := func(e ast.Expr) bool { return errorName.MatchString(types.ExprString(e)) }
	if slices.ContainsFunc(call.Args, isError) {
		return true
	}

	switch parent := parents[len(parents)-1].(type) {
	case *ast.AssignStmt:
		i := slices.Index(parent.Rhs, ast.Expr(call))
		return i >= 0 && isError(parent.Lhs[i])
	case *ast.ReturnStmt:
		return parent.Results[len(parent.Results)-1] == call && returnsError(parents)
	case *ast.CallExpr:
		return parent.Args[len(parent.Args)-1] == call && types.ExprString(parent.Fun) == "errors.Join"
	}

	return false
}

// returnsError reports whether the last result of the innermost function in parents is an error.
func returnsError(parents []ast.Node) bool {
	var results []*ast.Field
	for _, parent := range parents {
		var signature *ast.FuncType
		switch function := parent.(type) {
		case *ast.FuncDecl:
			signature = function.Type
		case *ast.FuncLit:
			signature = function.Type
		}
		if signature != nil && signature.Results != nil {
			results = signature.Results.List
		}
	}

	return types.ExprString(results[len(results)-1].Type) == "error"
}

// cmp.Or(write(), publish()) reads as if a failed write prevented the next step, but Go evaluates
// all arguments of a call.
func TestFailedStepStopsTheNext(t *testing.T) {
	for _, f := range tree(t) {
		if f.Go == nil || f.TestCode() {
			continue
		}

		for _, step := range stepsAfterFailure(f.Go) {
			line := 1 + strings.Count(string(f.Text[:step.Pos()-f.Go.FileStart]), "\n")
			t.Errorf("%s:%d: %s runs even after a failure; return the earlier error first, "+
				"or give the call its own line if it must run", f.Path, line, types.ExprString(step.Fun))
		}
	}
}

func TestStepsAfterFailure(t *testing.T) {
	for body, want := range map[string]int{
		`return cmp.Or(batch.Sync(), packs.Register(p))`:              1,
		`return cmp.Or(g.CheckWritable(), open(), record(g))`:         2,
		`return cmp.Or(ctx.Err(), step())`:                            1,
		`if err := cmp.Or(write(), publish()); err != nil {}`:         1,
		`report(cmp.Or(err, step()))`:                                 1,
		`report(errors.Join(err, f.Sync(), f.Close()))`:               1,
		`return errors.Join(err, cmp.Or(step(), f.Close()))`:          1,
		`return errors.Join(err, fmt.Errorf("saving: %w", save()))`:   1,
		`return errors.Join(save(next), os.Remove(old))`:              1,
		`return errors.Join(err, checkpoint())`:                       1,
		`return errors.Join(err, f.Close(), os.Remove(temp))`:         0,
		`return errors.Join(write(f), f.Close())`:                     0,
		`return errors.Join(stopErr, startErr)`:                       0,
		`return cmp.Or(checkName(name), g.CheckWritable())`:           0,
		`return cmp.Or(err, fmt.Errorf("%s is missing", v.Name()))`:   0,
		`name := cmp.Or(given, defaultName())`:                        0,
		`use(func() string { return cmp.Or(given, defaultName()) })`:  0,
		`use(func() error { return cmp.Or(first(), second()) }, nil)`: 1,
	} {
		source := "package p; func f() error {" + body + "}"
		file, err := parser.ParseFile(token.NewFileSet(), "", source, 0)
		if err != nil {
			t.Fatal(err)
		}

		if steps := stepsAfterFailure(file); len(steps) != want {
			t.Errorf("%s: found %d steps, want %d", body, len(steps), want)
		}
	}
}
