package access

import "testing"

// The status calls RulesLost, so it must answer while a write holds the table's lock.
func TestRulesLostUntilSet(t *testing.T) {
	table := open(t, t.TempDir(), 0)
	lost := func() bool {
		table.mu.Lock()
		defer table.mu.Unlock()
		return table.RulesLost(web)
	}

	if lost() {
		t.Error("a new volume has lost its rules")
	}

	table.CloseUntilSet(web)
	if !lost() {
		t.Error("the loss is not reported")
	}

	if _, err := table.Set(t.Context(), web, "web", Rules{}); err != nil {
		t.Fatal(err)
	}
	if lost() {
		t.Error("the loss is still reported after empty rules were set")
	}
}
