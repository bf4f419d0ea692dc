package errkind

import (
	"errors"
	"fmt"
	"io"
	"testing"
)

func TestKindIsFoundAndNotShown(t *testing.T) {
	made := Invalid.Errorf("header: %w", io.EOF)
	err := fmt.Errorf("open: %w", made)
	if got, want := err.Error(), "open: header: EOF"; got != want {
		t.Errorf("%q, want %q", got, want)
	}

	for target, want := range map[error]bool{
		Invalid:                 true,
		made:                    true,
		io.EOF:                  true,
		NotFound:                false,
		Invalid.Errorf("other"): false,
	} {
		if errors.Is(err, target) != want {
			t.Errorf("is %q: %v", target, !want)
		}
	}
}
