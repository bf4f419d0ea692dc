package lint

import (
	"go/ast"
	"go/types"
	"regexp"
	"slices"
	"strings"
)

// commandName matches weir or virsh, and the subcommands.
const commandName = `(?:sudo )?(?:weir|virsh) (?:-c |--connect |[a-z][a-z-]+(?: [a-z][a-z-]+)?)`

// embeddedCommand matches a command that a sentence tells the reader to run. Such a command follows
// a colon, a parenthesis or a word such as "run", or has a flag. A sentence may still name a
// command, as in "only weir gateway can belong to a pair".
var embeddedCommand = regexp.MustCompile(`(?:: |\(|\b(?:[Rr]un|[Uu]se|[Ss]ee|[Rr]epeat|[Ss]tart|with|through|command) )` + commandName +
	`|\S ` + commandName + ` --[a-z]` +
	`|: (?:apt install|chmod|chown|iscsiadm|journalctl|modprobe|mount -t|qemu-img|rm|systemctl) `)

// commandValue matches the expressions whose values are commands.
var commandValue = regexp.MustCompile(`^shell\.Join\(|^(\w+\.)*\w*[cC]ommand(Path)?(\(|$)`)

// notCommand matches the words that look like an embedded command, but are the subject of a
// sentence or part of a command.
var notCommand = regexp.MustCompile(`weir is |\| (?:sudo )?weir |\$\(virsh |(?m:^ *sudo weir )`)

// helpText matches the fields of a cobra command and the functions that declare flags. Help
// describes commands, and is not advice.
var helpText = regexp.MustCompile(`^(Long|Short|Example)$|\.\w*VarP?$`)

// EmbeddedCommands returns the expressions in f that put a command inside a sentence. It examines
// literals, concatenations and format strings. It recognizes a variable or a function that holds a
// command by its name.
func EmbeddedCommands(f *File) []ast.Expr {
	var found []ast.Expr
	checkValue := func(before string, value ast.Expr) {
		if strings.HasSuffix(before, ": ") && commandValue.MatchString(types.ExprString(value)) && !slices.Contains(found, value) {
			found = append(found, value)
		}
	}

	ast.Inspect(f.Go, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Field: // its tag documents the API
			return false
		case *ast.KeyValueExpr:
			return !helpText.MatchString(types.ExprString(n.Key))
		case *ast.CallExpr:
			checkFormat(n, checkValue)
			return !helpText.MatchString(types.ExprString(n.Fun))
		case *ast.BinaryExpr, *ast.BasicLit:
			text := concatenate(n.(ast.Expr), "", checkValue)
			if embeddedCommand.MatchString(notCommand.ReplaceAllString(text, "")) {
				found = append(found, n.(ast.Expr))
				return false
			}
		}

		return true
	})

	return found
}
