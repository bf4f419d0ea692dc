package api

import "testing"

func TestNoticesKeepGroupsApart(t *testing.T) {
	got := Notices(Health{}, []Alert{{
		Rule:   RuleQuota,
		Group:  "a",
		Action: "raise the quota",
	}, {Rule: RuleLag, Group: "a"}, {Rule: RuleLag, Group: "b"}})
	if len(got) != 2 || len(got[0].Related) != 1 || got[1].Group != "b" {
		t.Errorf("the lag of group b must not be explained by the quota of group a: %+v", got)
	}
}
