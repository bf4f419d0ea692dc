package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/target/textfile"
)

// tokenBytesMax limits how much is read from standard input.
const tokenBytesMax = 16 << 10

// TokenArgs is like check for a command whose only argument is a token. It also accepts a wrapped
// token that the shell has split.
func TokenArgs(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if _, ok := textfile.OwnToken(strings.Join(args, " ")); ok {
			return nil
		}
		return check(c, args)
	}
}

// TokenArgument returns the token that the arguments give, which is read from in if they are "-".
func TokenArgument(in io.Reader, args []string) (string, error) {
	if arg := strings.Join(args, " "); arg != "-" {
		in = strings.NewReader(arg) // "$(cat FILE)" keeps a byte order mark
	}

	b, err := io.ReadAll(io.LimitReader(in, tokenBytesMax))
	if err != nil {
		return "", err
	}

	token, err := textfile.Token(b)
	if err != nil {
		return "", fmt.Errorf("%w: token: %w", exit.ErrUsage, err)
	}
	return token, nil
}
