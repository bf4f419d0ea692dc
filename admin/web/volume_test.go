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
	return api.VolumeTraffic{Classes: []api.ClassTraffic{{
		Class:   "SmallData",
		Changed: 1000,
		Sent:    30,
	}, {
		Class:   "LargeData",
		Changed: 1000,
		Sent:    770,
	},
		{Class: "ZeroBlock", Changed: 1 << 30}}}, nil
}

func (f *fake) GatewayTraffic(ctx context.Context) (api.GatewayTraffic, error) {
	traffic, err := f.VolumeTraffic(ctx, "")
	return api.GatewayTraffic{VolumeTraffic: traffic, Minutes: f.minutes}, err
}

func (f *fake) SourceDisks(context.Context) ([]api.GatewayDisk, error) {
	return []api.GatewayDisk{{Path: "/dev/sda", Refusal: "/dev/sda1 is mounted"}, {Path: "/dev/disk/by-id/old", Size: 1 << 30}}, nil
}

func (f *fake) DiskCandidates(context.Context) ([]api.DiskCandidate, error) {
	return []api.DiskCandidate{{ID: "a", State: api.CandidateHasData}, {ID: "b", State: api.CandidateNoSerial}, {ID: "c", State: api.CandidateDirectory}}, nil
}

func TestVolumePages(t *testing.T) {
	site := newSite(t, &fake{status: manyGroups(1), viewer: Viewer{Role: RoleAdmin}})
	expectPage(t, site, "/volumes", `value="" selected>A new group`, `value="a">`, `value="b" disabled`, `value="c" selected`, "serial number", "Erase the data")
	expectPage(t, site, "/volumes/vm0", "60 %", "97 %", "23 %", "connect example.com", "!listen only on this computer")
	expectPage(t, site, "/volumes/vm0?address=127.0.0.1", "listen only on this computer", "connect 127.0.0.1")
}

func TestOnlyAdminsSeeTheGatewaysDisks(t *testing.T) {
	admin := newSite(t, &fake{status: manyGroups(1)})
	operator := newSite(t, &fake{status: manyGroups(1), viewer: Viewer{Role: RoleOperator}})
	for from, button := range map[string]string{"disk": "Adopt disk", "copy": "Import volume"} {
		expectPage(t, admin, "/volumes?from="+from, `value="/dev/sda" data-in="path" disabled`, "/dev/sda1 is mounted", `by-id/old" data-in="path">`, button)
		expectPage(t, operator, "/volumes?from="+from, "!"+button, "!/dev/sda", "Create volume")
	}
}

func TestFirstSyncShowsItsProgress(t *testing.T) {
	st := manyGroups(1)
	st.Volumes[0].FirstSync = &api.FirstSync{TotalBytes: 4096, LeftBytes: 1024, SecondsLeft: 600}
	site := newSite(t, &fake{status: st})
	for _, path := range []string{"/", "/volumes/vm0"} {
		expectPage(t, site, path, "about 10 min left", `max="4096" value="3072"`)
	}
}

func TestOverviewShowsAllFirstCopies(t *testing.T) {
	st := manyGroups(1)
	st.Volumes[0].FirstSync = &api.FirstSync{TotalBytes: 4096, LeftBytes: 4096, Turn: api.TurnAwaited}
	st.FirstCopies = &api.FirstCopies{Count: 3, Complete: 1, TotalBytes: 8192, LeftBytes: 6144, BytesPerSecond: 1024, SecondsLeft: 6, Turn: "db"}
	expectPage(t, newSite(t, &fake{status: st}), "/", "2.0 KiB of 8.0 KiB sent at 1.0 KiB/s, about 6", "db has its turn; 1 of 3 complete",
		`max="8192" value="2048"`, "waiting for its turn")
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

// A volume in its first sync cannot be recovered, however small the lag of its writes is.
func TestFirstSyncPromisesNoRecovery(t *testing.T) {
	st := manyGroups(1)
	st.Groups[0].Recovery = api.Recovery{
		State:  api.RecoveryFirstSync,
		Reason: "its first sync is running",
		Loss:   api.Loss{Known: true, Seconds: 5},
	}

	st.Volumes[0].FirstSync = &api.FirstSync{TotalBytes: 8 << 30, LeftBytes: 6 << 30, SecondsLeft: 600}
	site := newSite(t, &fake{status: st})
	for _, path := range []string{"/", "/volumes/vm0"} {
		expectPage(t, site, path, "6.0 GiB of 8.0 GiB left", "about 10 min left")
		expectPage(t, site, path, "<dd>not protected yet", "!up to 5s")
	}

	expectPage(t, site, "/groups", "!up to 5s")
}
