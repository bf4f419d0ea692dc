package appliance

import (
	"bytes"
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/restore/revert/reverter"
	"github.com/weirstor/weir/tests/testenv"
)

func noiseOf(seed byte, n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(b) // never fails
	return b
}

// startForDiscard starts a system with the volumes web and db, and the snapshot night, in which web
// holds good.
func startForDiscard(t *testing.T, good []byte, limit string) *System {
	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "web", Size: 4 << 20}, {Name: "db", Size: 1 << 20}}
	c.Groups = limitedMain(limit)
	s := start(t, api.RoleAll, c)
	put(t, s, "web", good, 0)
	ending(t, nil)(s.points.CreateSnapshot(t.Context(), "main", "night"))
	return s
}

// On a slow link, a revert that discards unsent writes never sends them. Other volumes keep theirs.
func TestRevertDiscardsBacklog(t *testing.T) {
	good, ctx, ok := bytes.Repeat(blockOf(1), 1024), t.Context(), ending(t, nil)
	s := startForDiscard(t, good, "512kbit") // the garbage would take a minute
	defer stop(t, s)

	put(t, s, "web", noiseOf(1, len(good)), 0)
	put(t, s, "db", blockOf(2), 0)
	ok(s.main().Path.Seal(ctx, "encrypted"))

	in := api.RevertRequest{Volume: "web", Point: "night", DiscardUnsent: true, DryRun: true}
	if out, err := s.reverts.Revert(ctx, "main", in, quiet); err != nil || out.Backlog.Bytes < 3<<20 || !slices.Equal(out.Discarded, []string{"encrypted"}) {
		t.Fatalf("dry run: %+v, %+v, %v", out, out.Backlog, err)
	}

	in.DryRun = false
	ending(t, api.ErrConflict)(s.reverts.Revert(ctx, "main", in, quiet))

	in.Yes = true
	interrupted, cancel := context.WithCancel(ctx)
	if _, err := s.reverts.Revert(interrupted, "main", in, atStep(reverter.StepFetch, cancel)); err == nil {
		t.Fatal("the revert was not interrupted")
	}

	// The upload has continued during the checks above, and has stopped now. At most one write of
	// the connection is still in progress.
	sentBefore := s.main().Home.Traffic.Sent.Load()
	ok(s.main().Path.Seal(ctx, "later")) // refused while a span is open

	if out, err := s.reverts.Revert(ctx, "main", in, quiet); err != nil || !out.Uncommitted || out.Before != "" || len(out.Discarded) != 2 {
		t.Fatalf("%+v, %v", out, err)
	}

	ok(s.points.CreateSnapshot(ctx, "main", "after"))
	if !bytes.Equal(get(t, s, "web", 0, len(good)), good) {
		t.Error("the volume is not reverted")
	}

	hasBlock(t, s, "web@after", 1)
	hasBlock(t, s, "db@after", 2)
	ending(t, api.ErrNotFound)(s.points.Snapshot(ctx, "main", "encrypted"))

	if sent := s.main().Home.Traffic.Sent.Load() - sentBefore; sent > 1<<20 {
		t.Errorf("%d bytes were sent after the backlog was discarded", sent)
	}
}

// At a full quota, an ordinary revert and a cutover are refused, and a revert that discards unsent
// writes works.
func TestRevertAtFullQuota(t *testing.T) {
	good, ctx, ok := noiseOf(2, 1<<20), t.Context(), ending(t, nil)
	s := startForDiscard(t, good, "")
	defer func() { stop(t, s) }()

	put(t, s, "web", noiseOf(3, 1<<20), 0)
	ok(s.verifier.Wait(ctx, "web", quiet))
	testenv.Until(t, "a full quota", func() bool {
		q, err := s.policies.SetQuota(ctx, "main", api.QuotaSet{Bytes: 1 << 19})
		return err == nil && q.Full
	})

	put(t, s, "web", noiseOf(4, 2<<20), 0)

	in := api.RevertRequest{Volume: "web", Point: "night"}
	_, err := s.reverts.Revert(ctx, "main", in, quiet)
	if ending(t, group.ErrRefused)(nil, err); !strings.Contains(api.ProblemOf(err).Action, "--no-undo") || len(s.main().Path.PendingNames()) > 0 {
		t.Errorf("%+v; it has left the snapshots %v", api.ProblemOf(err), s.main().Path.PendingNames())
	}

	ok(s.migrations.StartMigration(ctx, "main", api.MigrationStart{Handover: true}))
	ending(t, group.ErrRefused)(s.migrations.Cutover(ctx, "main", quiet))

	in.DiscardUnsent = true
	if out, err := s.reverts.Revert(ctx, "main", in, quiet); err != nil || !out.Backlog.Quota.Full || !strings.Contains(strings.Join(out.Warnings, "\n"), "quota") {
		t.Fatalf("%+v, %v", out, err)
	}

	want := append(good, make([]byte, 1<<20)...)
	if !bytes.Equal(get(t, s, "web", 0, len(want)), want) {
		t.Error("the volume is not reverted")
	}

	ok(s.policies.SetQuota(ctx, "main", api.QuotaSet{}))
	stop(t, s)
	s = start(t, api.RoleAll, s.proc.Config)
	ok(s.verifier.Wait(ctx, "web", quiet))

	if v, err := s.verifier.Verify(ctx, "web", quiet); err != nil || !v.Equal || !bytes.Equal(get(t, s, "web", 0, len(want)), want) {
		t.Errorf("after a restart: %+v, %v", v, err)
	}
}
