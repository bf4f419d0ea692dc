package recoveryplan

import (
	"cmp"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/config/timetable"
)

// drillKeys are named like the flags of weir snapshot schedule set.
type drillKeys struct {
	Every config.Duration `yaml:"every"`
	At    string          `yaml:"at"`
	On    []string        `yaml:"on"`
	Zone  string          `yaml:"zone"`
}

func (v *validator) timetable(keys drillKeys) *api.Timetable {
	n := cmp.Or(child(v.root, "drill"), v.root)
	t := api.Timetable{EverySeconds: int64(time.Duration(keys.Every) / time.Second), At: keys.At, Zone: keys.Zone}
	if keys.Every != 0 && t.EverySeconds == 0 {
		t.EverySeconds = 1 // zero would mean a day
	}

	for _, days := range keys.On {
		t.Days = append(t.Days, strings.Fields(strings.ReplaceAll(strings.ToLower(days), ",", " "))...)
	}

	if _, err := timetable.Parse(t); err != nil {
		p := api.ProblemOf(err)
		key := map[string]string{"every_seconds": "every", "days": "on"}[p.Field]
		v.fail(n, cmp.Or(key, p.Field), "drill: %s", p.Cause())
	}

	return &t
}
