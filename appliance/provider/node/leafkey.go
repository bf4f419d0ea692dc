package node

import (
	"fmt"
	"log/slog"
	"os"

	"github.com/weirstor/weir/intercept/leaf"
)

// leafKeyVariable names the environment variable with which a test chooses the leaf key of its
// cluster. It holds the whole key in hexadecimal. The daemon derives no key from a shorter value,
// so no stray setting can make a key predictable.
const leafKeyVariable = "WEIR_TEST_LEAF_KEY"

// leafKeyForTests returns the key in leafKeyVariable, or the zero Key if the variable is empty.
func leafKeyForTests(log *slog.Logger) (key leaf.Key, err error) {
	if err := key.UnmarshalText([]byte(os.Getenv(leafKeyVariable))); err != nil {
		return leaf.Key{}, fmt.Errorf("%s is only for tests, and is invalid: %w", leafKeyVariable, err)
	}
	if !key.IsZero() {
		log.Warn("a new cluster takes its leaf key from the environment, for a test", "variable", leafKeyVariable)
	}
	return key, nil
}
