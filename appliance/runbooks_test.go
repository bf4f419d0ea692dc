package appliance

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/rules"
)

// Every alert rule names a runbook, and the admin port serves that page with that section.
func TestEveryRuleHasARunbook(t *testing.T) {
	c := testConfig(t)
	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	token, err := os.ReadFile(filepath.Join(c.Data, "run", "token"))
	if err != nil {
		t.Fatal(err)
	}

	active := s.alerting.Alerts().Rules
	if len(active) != len(rules.All) {
		t.Fatalf("%d rules, want %d", len(active), len(rules.All))
	}

	for _, rule := range active {
		page, section, _ := strings.Cut(rule.Runbook, "#")
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+s.Addresses().Admin+api.ManualPath+page, nil)
		if err != nil {
			t.Fatal(err)
		}

		r.Close = true
		r.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}

		body, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err != nil || page == "" || resp.StatusCode != http.StatusOK || section != "" && !strings.Contains(string(body), ` id="`+section+`"`) {
			t.Errorf("rule %s: runbook %q is not served: status %d, %v", rule.Name, rule.Runbook, resp.StatusCode, err)
		}
	}
}
