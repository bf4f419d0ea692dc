package volumes

import (
	"slices"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestFlagAddsEntries(t *testing.T) {
	a, b := api.AccessEntry{Name: "10.0.0.1"}, api.AccessEntry{Name: "10.0.0.2"}
	for _, c := range []struct {
		values []string
		want   []api.AccessEntry
	}{
		{[]string{b.Name}, []api.AccessEntry{a, b}},
		{[]string{a.Name}, []api.AccessEntry{a}},
		{[]string{a.Name + ",ro"}, []api.AccessEntry{{Name: a.Name, ReadOnly: true}}},
		{[]string{""}, nil},
		{[]string{b.Name, ""}, []api.AccessEntry{b}},
	} {
		if got := withEntries([]api.AccessEntry{a}, c.values); !slices.Equal(got, c.want) {
			t.Errorf("%q: got %v, want %v", c.values, got, c.want)
		}
	}
}
