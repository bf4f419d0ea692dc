package appliance

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func formatSteps(t *testing.T, s *System) (lines []string) {
	t.Helper()
	steps, err := s.frontends.AttachSteps(t.Context(), api.AttachRequest{Volume: "v"}, "")
	if err != nil {
		t.Fatal(err)
	}
	for _, recipe := range steps.Steps {
		lines = append(lines, recipe.Format...)
	}
	return lines
}

// A volume is written to and migrated. Its figures and the closed migration survive a restart,
// which logs no error.
func TestVolumeUntilItsMigrationIsClosed(t *testing.T) {
	ctx, c := t.Context(), testConfig(t)
	s := start(t, api.RoleAll, c)
	defer func() { stop(t, s) }()

	if _, err := s.volumes.CreateVolume(ctx, api.VolumeCreate{Name: "v", Size: 1 << 20}); err != nil {
		t.Fatal(err)
	}

	selectsTarget := func(line string) bool {
		return strings.HasPrefix(line, "Get-IscsiSession | Where-Object TargetNodeAddress -eq ")
	}

	if lines := formatSteps(t, s); !slices.ContainsFunc(lines, selectsTarget) {
		t.Errorf("Windows does not select the disk by its target: %q", lines)
	}

	if _, err := s.standbyDisks.AddDisk(ctx, api.DiskAdd{
		Volume: "v",
		Kind:   "raw",
		Place:  filepath.Join(t.TempDir(), "v.img"),
	}); err != nil {
		t.Fatal(err)
	}

	put(t, s, "v", bytes.Repeat([]byte("content "), 8192), 0)
	if _, err := s.migrations.StartMigration(ctx, "main", api.MigrationStart{}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.migrations.CloseMigration(ctx, "main"); !errors.Is(err, api.ErrConflict) {
		t.Errorf("closing before the cutover: %v", err)
	}
	if _, err := s.migrations.Cutover(ctx, "main", quiet); err != nil {
		t.Fatal(err)
	}
	if _, err := s.migrations.CloseMigration(ctx, "main"); err != nil {
		t.Fatal(err)
	}

	before, err := s.volumes.VolumeTraffic(ctx, "v")
	if !slices.ContainsFunc(before.Classes, func(c api.ClassTraffic) bool { return c.Changed == 64<<10 && c.Sent > 0 }) {
		t.Errorf("traffic %+v, %v", before, err)
	}

	stop(t, s)
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()

	if s, err = Start(ctx, api.RoleAll, c, slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelError}))); err != nil {
		t.Fatal(err)
	}
	if _, err := s.cluster.Refresh(ctx); err != nil {
		t.Fatal(err)
	}
	if r := s.overview.Status().Groups[0].Recovery; r.State != api.RecoveryNotNeeded || len(r.Problems) > 0 {
		t.Errorf("after the restart: %+v", r)
	}

	day, err := s.volumes.GatewayTraffic(ctx)
	var written uint64
	for _, m := range day.Minutes {
		written += m.Written
	}

	if err != nil || written != 64<<10 || !reflect.DeepEqual(day.Classes, before.Classes) {
		t.Errorf("the gateway's day after a restart: %+v, %v", day, err)
	}
	if after, err := s.volumes.VolumeTraffic(ctx, "v"); !reflect.DeepEqual(after.Classes, before.Classes) {
		t.Errorf("traffic after the restart: %+v, %v; want %+v", after, err, before)
	}
	if lines := formatSteps(t, s); len(lines) > 0 {
		t.Errorf("the steps format a volume with data: %q", lines)
	}
	if text, err := os.ReadFile(log.Name()); len(text) > 0 || err != nil {
		t.Errorf("the start has logged: %s%v", text, err)
	}
}
