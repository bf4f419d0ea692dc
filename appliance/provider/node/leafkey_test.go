package node

import (
	"encoding/hex"
	"log/slog"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

func TestOnlyAWholeKeyReplacesTheRandomLeafKey(t *testing.T) {
	t.Setenv(testenv.SeedVariable, "1")
	whole := testenv.LeafKey(t.Name())

	for _, c := range []struct {
		value, key string
		refused    bool
	}{
		{value: ""},
		{value: whole, key: whole},
		{value: "1", refused: true},
		{value: "true", refused: true},
		{value: whole[2:], refused: true},
	} {
		t.Setenv(testenv.LeafKeyVariable, c.value)
		var log strings.Builder
		key, err := leafKeyForTests(slog.New(slog.NewTextHandler(&log, nil)))

		if got := hex.EncodeToString(key.Bytes()); got != c.key || (err != nil) != c.refused {
			t.Errorf("%q gives the key %q, %v", c.value, got, err)
		}
		if warned := strings.Contains(log.String(), "level=WARN"); warned != (c.key != "") {
			t.Errorf("%q logs %q", c.value, log.String())
		}
	}
}
