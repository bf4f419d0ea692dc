package cli

import (
	"errors"
	"strings"
	"testing"

	"github.com/weirstor/weir/cmd/weir/internal/exit"
)

func TestTokenIsTrimmed(t *testing.T) {
	const want = "weir-join-Ab_9"
	for arg, input := range map[string]string{" " + want + "\n": "", "-": want + "\r\n"} {
		if got, err := TokenArgument(strings.NewReader(input), arg); got != want || err != nil {
			t.Errorf("argument %q with input %q: %q, %v", arg, input, got, err)
		}
	}
}

func TestDamagedTokenNamesTheCause(t *testing.T) {
	for input, cause := range map[string]string{
		"\n":                   "empty",
		"weir-join-Ab\n_9":     `'\n'`,
		"> weir-join-Ab_9":     `'>'`,
		"\ufeffweir-join-Ab_9": `'\ufeff'`,
	} {
		_, err := TokenArgument(strings.NewReader(input), "-")
		if !errors.Is(err, exit.ErrUsage) || !strings.Contains(err.Error(), cause) {
			t.Errorf("%q: %v, want a usage error with %s", input, err, cause)
		}
	}
}
