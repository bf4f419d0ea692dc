package admin

import (
	"net/http"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/calls"
)

func TestSystemCallsAreForAdminsOfAnAppliance(t *testing.T) {
	_, h := start(t, newFake(), true)
	for _, c := range calls.All() {
		if !strings.HasPrefix(c.Path, "/system") {
			continue
		}
		resp, text := call(t, h, c.Method, wildcard.ReplaceAllString(c.Path, "gateway"), "{}")
		if c.Role != calls.Admin || resp.StatusCode != http.StatusNotImplemented {
			t.Errorf("%s is for the role %s, and answers %d %s", c.ID, c.Role, resp.StatusCode, text)
		}
	}
}
