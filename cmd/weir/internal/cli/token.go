package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/target/textfile"
)

// tokenBytesMax limits how much is read from standard input.
const tokenBytesMax = 16 << 10

// TokenArgument returns the token that a command line gives, which is read from in if arg is "-".
func TokenArgument(in io.Reader, arg string) (string, error) {
	if arg != "-" {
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
