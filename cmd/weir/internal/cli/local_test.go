package cli

import (
	"strings"
	"syscall"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/setup/service"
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

func TestOnlyData(t *testing.T) {
	in := Installation{Data: func(role service.Role) string { return "/data/" + string(role) }}
	if _, err := in.OnlyData("save"); err == nil {
		t.Error("a computer without services has a data directory")
	}

	in.Roles = []service.Role{service.Gateway}
	if dir, err := in.OnlyData("save"); dir != "/data/gateway" || err != nil {
		t.Errorf("with one service: %q, %v", dir, err)
	}

	in.Roles = append(in.Roles, service.Provider)
	_, err := in.OnlyData("save")
	if advice := api.ProblemOf(err).Action; strings.Count(advice, "save --data /data/") != 2 {
		t.Errorf("with two services, the advice is %q", advice)
	}
}
