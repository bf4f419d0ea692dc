package system

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/testenv"
)

// TestGuideMinimumRetention follows locks.md. Ordinary work raises no alarm, and
// erasing the history does.
//
//weir:extra
func TestGuideMinimumRetention(t *testing.T) {
	s := startLockSite(t, "--minimum-days", "0") // like an older cluster, where the page turns it on
	node := s.nodes["p1"]
	r := guide.Follow(t, s.ctx, weirBinary, "locks.md", "Set the minimum retention")
	r.On("gw", s.gateway.Data)
	r.On("p1", node.Data)
	s.write(1)
	s.weir("snapshot", "create", "web@first")
	r.Aside("p1$ weir doctor", 0, "…", "… the cluster has no minimum retention, …", "…", "…weir cluster retention 7", "…")
	r.Run("cluster retention")
	r.Aside("gw$ weir cluster retention none --shorten", 8, "weir: not allowed: a gateway cannot change the minimum retention …")
	r.Aside("p1$ weir cluster retention 3", 5, "…", "weir cluster retention 3 --shorten")

	s.write(2)
	s.weir("restore", "main", "--at", "first", "--yes")
	s.write(3)
	s.weir("snapshot", "create", "web@good")
	good := fmt.Sprint(s.points()[0].Point.End)
	s.write(4)
	s.weir("snapshot", "delete", "web@first", "--yes")
	s.weir("snapshot", "delete", "web@good", "--yes")
	s.weir("snapshot", "retention", "web", "--keep-last", "50", "--keep-daily", "7", "--yes")
	r.Aside("gw$ weir snapshot retention web --keep-daily 1 --dry-run", 5, "… minimum retention…", "…")
	s.weir("group", "create", "shop")
	s.weir("volume", "create", "db", "1M", "--group", "shop")
	s.weir("wait", "db")
	s.weir("volume", "delete", "db", "--yes")
	s.weir("group", "delete", "shop")
	r.Aside("gw$ weir group purge shop", 5, "…", "…weir group purge …")
	r.Aside("p1$ weir cluster retention", 0, "the cluster has a 7-day …") // also refreshes the status

	status := func() api.Status {
		st, err := node.Client.Status(s.ctx)
		if err != nil {
			t.Fatal(err)
		}
		return st
	}

	for _, g := range status().Groups {
		if g.Kept.Refused.Gateway != "" {
			t.Errorf("a false alarm: %s", g.Kept.Refused.Text(g.Name))
		}
		if g.Name == "shop" {
			r.AwaitAside("p1$ weir group purge --yes "+g.ID, 0, "… is purged; …")
		}
	}

	s.setClock(t, gatewayClock, 100*24*time.Hour)
	testenv.Eventually(t, "the clock is set", func() error { return tells(s.ctx, s.gateway, 100*24*time.Hour) })
	s.write(5)
	r.Fails("--keep-daily 1", 5)
	r.Aside("gw$ weir snapshot delete --yes web@"+good, 5, "… minimum retention…", "…")

	for _, event := range []string{"snapshot.deleted", "gateway.clock", "deletion.refused"} {
		testenv.Until(t, "the node has the event "+event, func() bool {
			log, _ := os.ReadFile(node.Log)
			return strings.Contains(string(log), event)
		})
	}

	testenv.Until(t, "the node raises the alert", func() bool {
		st := status()
		return st.Health.State == api.HealthDegraded &&
			slices.ContainsFunc(st.Alerts, func(a api.Alert) bool { return a.Rule == api.RuleDeletionRefused })
	})

	r.Aside("p1$ weir audit --who gateway/"+status().Groups[0].Gateway.Name, 0, "…", "…setRule…", "…")
	image := filepath.Join(r.Dir, "good.img")
	run(t, s.ctx, weirBinary, "snapshot", "export", "web@"+good, image, "--data", node.Data)
	run(t, s.ctx, "qemu-io", "-f", "raw", "-c", "read -P 3 0 1M", image)

	r.Aside("p1$ weir snapshot delete --yes web@"+good, 0, "…")
	if slices.ContainsFunc(s.points(), func(p api.Snapshot) bool { return fmt.Sprint(p.Point.End) == good }) {
		t.Error("root on the node has not deleted the point")
	}

	before := len(s.points())
	r.Replace("gw1/web", "main")
	r.Run("snapshot thin")

	if after := len(s.points()); after >= before {
		t.Errorf("%d of %d points are left after the thinning", after, before)
	}
}
