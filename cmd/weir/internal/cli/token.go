package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
)

// tokenBytesMax limits how much is read from standard input.
const tokenBytesMax = 16 << 10

const tokenAdvice = "a mail program may have wrapped or quoted it; copy only the token, as one line"

// TokenArgs is like check for a command whose only argument is a token. It names the usual cause of
// further arguments.
func TokenArgs(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if len(args) > 1 {
			return fmt.Errorf("the token must be one argument, but there are %d; %s", len(args), tokenAdvice)
		}
		return check(c, args)
	}
}

// TokenArgument returns the token in arg, or the one that is read from in if arg is "-".
func TokenArgument(in io.Reader, arg string) (string, error) {
	if arg == "-" {
		text, err := io.ReadAll(io.LimitReader(in, tokenBytesMax))
		if err != nil {
			return "", err
		}
		arg = string(text)
	}

	token := strings.TrimSpace(arg)
	if token == "" {
		return "", fmt.Errorf("%w: the token is empty", exit.ErrUsage)
	}

	for _, r := range token {
		if !strings.ContainsRune(tokenAlphabet, r) {
			return "", api.WithAdvice(fmt.Errorf("%w: the token contains %+q, which no token has", exit.ErrUsage, r), tokenAdvice)
		}
	}
	return token, nil
}

// tokenAlphabet is that of base64url (RFC 4648 section 5), which also covers the tokens' prefixes.
const tokenAlphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
