package admin

import (
	"net/url"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
)

// The operator role controls all volumes, but gives no access to other files on the machine.
func TestOperatorsNameNoFilesOfMachines(t *testing.T) {
	s, h := start(t, newFake(), true)
	tok, err := s.guard.gate.AddToken("test", api.TokenCreate{Name: "op", Role: "operator"})
	if err != nil {
		t.Fatal(err)
	}

	const path = "/etc/passwd"
	for name, tc := range map[string]struct {
		method, path, body string
		refused            bool
	}{
		"adopt":           {"POST", "/volumes", `{"name":"spy","adopt":"` + path + `"}`, true},
		"no adopt":        {"POST", "/volumes", `{"name":"mine","size":1048576}`, false},
		"disk":            {"POST", "/disks", `{"volume":"mine","kind":"raw","place":"` + path + `","policy":"overwrite"}`, true},
		"clone at place":  {"POST", "/clones", `{"group":"main","point":"1","writable":true,"places":{"mine":"` + path + `"}}`, true},
		"clone":           {"POST", "/clones", `{"group":"main","point":"1"}`, false},
		"move to a place": {"POST", "/groups/main/migration", `{"instant":true,"places":{"mine":"` + path + `"}}`, true},
		"move":            {"POST", "/groups/main/migration", `{}`, false},
	} {
		resp, text := call(t, h, tc.method, tc.path, tc.body, "Authorization", "Bearer "+tok.Secret)
		if got := resp.StatusCode == 403; got != tc.refused {
			t.Errorf("%s: %d %s, refused must be %v", name, resp.StatusCode, text, tc.refused)
		}
		if resp, text := call(t, h, tc.method, tc.path, tc.body); resp.StatusCode == 403 {
			t.Errorf("%s by an admin: %d %s", name, resp.StatusCode, text)
		}
	}
}

// A viewer cannot read privileged data from the result of somebody else's job.
func TestResultsOfJobsAreForOperators(t *testing.T) {
	s, h := start(t, newFake(), true)
	c, ctx := connect(t, h, testToken), t.Context()
	j, err := c.Background(ctx, "verify", "", url.Values{"volume": {"v"}})
	if err == nil {
		j, err = c.WaitJob(ctx, j.ID, nil)
	}
	if err != nil || len(j.Result) == 0 {
		t.Fatalf("%+v, %v", j, err)
	}

	for _, role := range auth.Roles {
		tok, err := s.guard.gate.AddToken("test", api.TokenCreate{Name: string(role), Role: string(role)})
		if err != nil {
			t.Fatal(err)
		}
		for _, accept := range []string{"application/json", "text/event-stream"} {
			resp, text := call(t, h, "GET", "/jobs/"+j.ID, "", "Authorization", "Bearer "+tok.Secret, "Accept", accept)
			if resp.StatusCode != 200 || !strings.Contains(text, `"state":"done"`) || strings.Contains(text, `"result"`) != role.May(auth.Operator) {
				t.Errorf("%s, %s: %d %s", role, accept, resp.StatusCode, text)
			}
		}
	}
}
