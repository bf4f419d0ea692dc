package web

import (
	"cmp"
	"context"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func (f *fake) AttachSteps(_ context.Context, in api.AttachRequest, reachedAt string) (api.AttachSteps, error) {
	host := cmp.Or(in.Address, reachedAt)
	return api.AttachSteps{ISCSI: "iscsi://" + host + "/iqn/0", Steps: []api.AttachRecipe{{ID: "windows", Lines: []string{"connect " + host}}}}, nil
}

func (f *fake) VolumeTraffic(context.Context, string) (api.VolumeTraffic, error) {
	return api.VolumeTraffic{Classes: []api.ClassTraffic{{Class: "SmallData", Changed: 1000, Sent: 30}, {Class: "LargeData", Changed: 1000, Sent: 770},
		{Class: zeroClass, Changed: 1 << 30}}}, nil
}

func (f *fake) DiskCandidates(context.Context) ([]api.DiskCandidate, error) {
	return []api.DiskCandidate{{ID: "a", State: api.CandidateHasData}, {ID: "b", State: api.CandidateNoSerial}, {ID: "c", State: api.CandidateDirectory}}, nil
}

func TestVolumePages(t *testing.T) {
	site := newSite(t, &fake{status: manyGroups(1), viewer: Viewer{Role: RoleAdmin}})
	expectPage(t, site, "/volumes", `value="" selected>A new group`, `value="a">`, `value="b" disabled`, `value="c" selected`, "serial number", "Erase the data")
	expectPage(t, site, "/volumes/vm0", "97 %", "23 %", "60 %", "connect example.com", "!listen only on this computer")
	expectPage(t, site, "/volumes/vm0?address=127.0.0.1", "listen only on this computer", "connect 127.0.0.1")
}

func TestApplianceWarnsOfAMigrationToAFile(t *testing.T) {
	for kind, want := range map[string]string{"raw": "is a file", "block": "!is a file"} {
		st := manyGroups(1)
		st.Appliance = true
		st.Disks[0].Kind = kind
		expectPage(t, newSite(t, &fake{status: st}), "/groups/g0/migration", want, "Start migration")
	}
}

func TestOnlyARecoverableVolumeIsCalledProtected(t *testing.T) {
	for _, c := range []struct {
		state             string
		cutOff, protected bool
	}{
		{api.RecoveryReady, false, true}, {api.RecoveryReady, true, false}, {api.RecoveryUnknown, false, false},
		{api.RecoveryFirstSync, false, false}, {api.RecoveryStandbyFailed, false, false}, {api.RecoveryBehind, false, false},
	} {
		g := api.Group{Volumes: []string{"v"}, CutOff: c.cutOff, Recovery: api.Recovery{State: c.state}}
		got := safetyOf(groupView{Group: g, Word: groupLabel(g)}, stateLabel{Mark: "ok"})
		if strings.HasPrefix(got.Text, "Protected") != c.protected || (got.Mark == "ok") != c.protected {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}
