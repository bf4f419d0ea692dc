package rules_test

import (
	"os"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/rules"
)

func TestTableIsConsistent(t *testing.T) {
	index, err := os.ReadFile("../../docs/runbooks/README.md")
	if err != nil {
		t.Fatal(err)
	}

	for _, r := range rules.All {
		if rules.Named(r.Name).About != r.About || r.Judged && r.Subject != rules.Group {
			t.Errorf("rule %s is listed twice, or is judged without concerning a group", r.Name)
		}
		if !strings.Contains(string(index), "\n| `"+r.Name+"`") {
			t.Errorf("the index of the runbooks lacks rule %s", r.Name)
		}
		for _, name := range r.Consequences {
			if rules.Named(name).Name == "" {
				t.Errorf("rule %s has the unknown consequence %s", r.Name, name)
			}
		}
	}

	if got := rules.Named(api.RuleLag).Limit; got != api.DefaultLagLimit.Seconds() {
		t.Errorf("the alert's limit for lag is %v s, and that of the status %v", got, api.DefaultLagLimit)
	}
}
