package monitor

import (
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/monitor/alerts"
)

func TestLostRulesRaiseOneAlert(t *testing.T) {
	ok, closed := api.Health{State: api.HealthOK}, []string{"db", "web"}
	st := api.Status{
		Health: lostRulesHealth(closed),
		Groups: []api.Group{
			{Name: "a", Volumes: []string{"db"}, Health: ok},
			{Name: "b", Volumes: []string{"web"}, Health: ok},
			{Name: "c", Volumes: []string{"mail"}, Health: ok},
		},
	}
	markLostRules(st.Groups, closed)

	var firing []alerts.Observation
	for _, o := range alerts.Evaluate(&alerts.Facts{Status: st}) {
		if o.Rule == api.RuleHealth && o.Value > 0 {
			firing = append(firing, o)
		}
	}

	if len(firing) != 1 || !strings.Contains(firing[0].Action, "weir volume access set web --host") {
		t.Errorf("the observations are %+v", firing)
	}
	if st.Groups[1].Health == ok || st.Groups[2].Health != ok || lostRulesHealth(nil) != ok {
		t.Errorf("the groups are %+v", st.Groups)
	}
}
