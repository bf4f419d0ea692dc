package lint

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// hole stands for an inserted value in the text of a message.
const hole = "\uFFFC"

// openCommand matches text that ends inside a command: a program, its subcommands, and then only
// what cannot be prose. Those are inserted values, flags with one value, words in capitals,
// numbers, and the kinds of standby disks.
var openCommand = regexp.MustCompile(`(?:^|[\s(])(?:weir(?: [a-z][a-z-]*){1,3}|chown|chmod|qemu-img [a-z]+|iscsiadm)\x{FFFC}?` +
	`(?: (?:\S*\x{FFFC}[^\s,;)]*|--?[a-zA-Z][a-z-]*(?: [a-z]+)?|[A-Z=/@]+|\d+|raw|nbd))*(?: [^\s,;(]*)?$`)

// fragment matches text after which a value is not one argument: a subcommand, or a result of
// api.GroupArgument with its space.
var fragment = regexp.MustCompile(`weir(?: group |(?: [a-z][a-z-]*){1,3})$`)

// verb matches a verb of package fmt. The groups are the explicit argument index and the letter.
var verb = regexp.MustCompile(`%[-+# 0-9.]*(?:\[(\d+)\])?([a-zA-Z%])`)

// quoting matches the expressions whose values are safe in a command. api.Selection.Flags quotes
// its names.
var quoting = regexp.MustCompile(`^(shell\.\w+|(api\.)?GroupArgument|strconv\.(Itoa|Format\w+))\(|^quoted|\.Flags\(\)$`)

// UnquotedArguments returns the expressions that f inserts into a printed command without package
// shell. It examines format strings and concatenations. A variable that holds quoted text says so
// by a name that starts with "quoted".
func UnquotedArguments(f *File) []ast.Expr {
	var found []ast.Expr
	check := func(before string, value ast.Expr) {
		argument := openCommand.MatchString(before) && !fragment.MatchString(before)
		if argument && !quoting.MatchString(types.ExprString(value)) && !slices.Contains(found, value) {
			found = append(found, value)
		}
	}

	ast.Inspect(f.Go, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BinaryExpr:
			concatenate(n, "", check)
		case *ast.CallExpr:
			checkFormat(n, check)
		}
		return true
	})

	return found
}

// checkFormat calls check for each value that call inserts into its format string, if it has one.
func checkFormat(call *ast.CallExpr, check func(string, ast.Expr)) {
	for i, arg := range call.Args {
		if format := concatenate(arg, "", check); verb.MatchString(format) {
			expand(format, call.Args[i+1:], check)
			return
		}
	}
}

// concatenate appends the text of e to before, and calls check for each operand that is not a
// string literal.
func concatenate(e ast.Expr, before string, check func(string, ast.Expr)) string {
	if sum, ok := e.(*ast.BinaryExpr); ok && sum.Op == token.ADD {
		return concatenate(sum.Y, concatenate(sum.X, before, check), check)
	}
	if literal, ok := e.(*ast.BasicLit); ok {
		text, _ := strconv.Unquote(literal.Value)
		return before + text
	}
	check(before, e)
	return before + hole
}

// expand calls check for each argument that format prints as text.
func expand(format string, args []ast.Expr, check func(string, ast.Expr)) {
	var before strings.Builder
	next, end := 0, 0
	for _, m := range verb.FindAllStringSubmatchIndex(format, -1) {
		before.WriteString(format[end:m[0]])
		end = m[1]
		letter := format[m[4]:m[5]]
		if letter == "%" {
			continue
		}

		if m[2] >= 0 {
			index, _ := strconv.Atoi(format[m[2]:m[3]])
			next = index - 1
		}

		if next < len(args) && strings.Contains("svq", letter) {
			check(before.String(), args[next])
		}

		next++
		before.WriteString(hole)
	}
}
