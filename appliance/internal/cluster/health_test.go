package cluster

import (
	"errors"
	"strings"
	"testing"

	"github.com/weirstor/weir/target/release"
)

func TestOutageAdvice(t *testing.T) {
	for advice, err := range map[string]error{
		"upgrade the older daemon": release.Check("the node", ""),
		"check the provider nodes": errors.New("connection refused"),
	} {
		var c Client
		c.mu.err = err
		if h := c.Health(); !strings.HasPrefix(h.Action, advice) {
			t.Errorf("%v: the advice is %q", err, h.Action)
		}
	}
}
