package system

import (
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/harness/releasetest"
)

// A home gateway of release 0.5.0 gets no task for attached volumes, and opens an overwritten group
// only after the undo.
//
//weir:full-only
func TestVolumeFailbackWithAnOldGateway(t *testing.T) {
	releases := harness.Releases()
	old := releasetest.Binary(t, releases[slices.IndexFunc(releases, func(r harness.Release) bool { return r.Version == "0.5.0" })])

	s := startServedSites(t)
	stopFor := func(binary string) harness.Spec {
		s.must(s.gateway.Stop())
		spec := s.gateway.Spec
		spec.Binary = binary
		return spec
	}

	outdated := s.failOver()
	s.hold()

	refusing, err := stopFor(old).Start(s.ctx)
	if err == nil {
		t.Fatalf("the release has opened the overwritten group: %s; %v", refusing.LogTail(), refusing.Kill())
	}
	if !strings.Contains(err.Error(), "written by a newer version") {
		t.Fatal(err)
	}

	s.gateway = start(t, s.ctx, s.gateway.Spec)
	s.weir(s.provider, "failback", "v", "--cancel")
	s.weir(s.gateway, "failback", "v", "--undo", "--yes")
	s.gateway = start(t, s.ctx, stopFor(old))
	reads(t, s.gateway, outdated, 0)

	s.proceed()
	s.await("the upgrade is requested", func(r api.FailbackRun) bool { return strings.Contains(r.Machines[0].Error, "needs release 0.6.0") })
	s.gateway = start(t, s.ctx, stopFor(weirBinary))
	s.weir(s.gateway, "failback", "v", "--yes")
	s.expectHome()
}
