package admin

import (
	"cmp"
	"net/url"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

func TestEveryJobHasAPlainName(t *testing.T) {
	for _, call := range calls.All() {
		if name := cmp.Or(operationNames[call.ID], call.ID); call.Long && name != strings.ToLower(name) {
			t.Errorf("operationNames lacks %s", call.ID)
		}
	}
}

func TestJobTitleNamesTheGroup(t *testing.T) {
	st := api.Status{Groups: []api.Group{{ID: "221b", Name: "gw1-main", ServedFor: "gw1/main"}}}
	for _, group := range []string{"221b", "gw1-main"} {
		var req request
		req.Path = map[string]string{"group": group}
		req.Query = url.Values{"all_volumes": {"true"}, "yes": {"false"}}

		const want = "revert, group gw1/main, all volumes"
		if got := jobTitle(&route{Spec: calls.Revert.Spec}, &req, st); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestJobTitleNamesEachGroup(t *testing.T) {
	var req request
	req.Query = url.Values{"group": {"gw1/db", "gw1/web"}}
	if got := jobTitle(&route{Spec: calls.FailoverGroups.Spec}, &req, api.Status{}); !strings.Contains(got, "gw1/db, gw1/web") {
		t.Errorf("got %q", got)
	}
}
