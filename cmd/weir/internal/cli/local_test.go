package cli

import (
	"strings"
	"syscall"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

// A refused connection leads to weir setup only where the package is installed, and no daemon is
// named.
func TestAdviceBeforeTheSetUp(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	for _, name := range []string{"WEIR_CONTEXT", "WEIR_ADMIN", "WEIR_DATA", "WEIR_TOKEN"} {
		t.Setenv(name, "")
	}

	original := ReadInstallation
	t.Cleanup(func() { ReadInstallation = original })

	refused := api.WithAdvice(syscall.ECONNREFUSED, api.Step("run", "weir up"))
	for _, x := range []struct {
		installed   bool
		admin, want string
	}{
		{true, "", "weir setup"},
		{true, "127.0.0.1:1", "weir up"},
		{false, "", "weir up"},
	} {
		ReadInstallation = func() Installation { return Installation{Installed: x.installed} }
		r := &Remote{admin: x.admin}
		if got := api.ProblemOf(r.adviseOnRefusal(refused)).Action; !strings.HasSuffix(got, x.want) {
			t.Errorf("%+v: the advice is %q", x, got)
		}
	}
}
