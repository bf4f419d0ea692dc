package appliance

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/migration/migrate"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// A cutover holds writes for at most 10 round trips, however many volumes the group has. Five of them
// are left for the shipper, whose calls are not counted here: it may have to send changed settings, and
// to upload and commit both the point that is under way and the last one.
func TestCutoverRoundTrips(t *testing.T) {
	const most = 5
	for name, in := range map[string]api.MigrationStart{"to disks": {}, "handover": {Handover: true}} {
		t.Run(name, func(t *testing.T) {
			// On a busy computer, a call may be answered before a concurrent one has begun. That only
			// raises the count, so one attempt within the limit is proof.
			var counts []int
			for range roundTripAttempts {
				held := roundTripsOfCutover(t, in)
				if held > 0 && held <= most {
					return
				}
				counts = append(counts, held)
				testenv.Progress(t, "writes were held for %d round trips", held)
			}
			t.Errorf("writes were held for %v round trips, want at most %d", counts, most)
		})
	}
}

// roundTripsOfCutover cuts a group of many volumes over, and counts from the hold to the end.
func roundTripsOfCutover(t *testing.T, in api.MigrationStart) int {
	c := testConfig(t)
	for i := range 12 {
		name := fmt.Sprint("v", i)
		c.Volumes = append(c.Volumes, config.Volume{Name: name, Size: 1 << 20, BlockSize: 512})
		c.Disks = append(c.Disks, config.Disk{Volume: name, Kind: "raw", Place: filepath.Join(t.TempDir(), name), Policy: "refuse"})
	}

	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	testenv.Until(t, "all disks are added", func() bool {
		disks, _ := s.main().Disks.List(t.Context())
		return len(disks) == len(c.Disks)
	})

	put(t, s, "v0", blockOf(1), 0)
	ending(t, nil)(s.verifier.Wait(t.Context(), "v0", quiet))
	ending(t, nil)(s.migrations.StartMigration(t.Context(), api.DefaultGroup, in))

	var account rpc.Account
	var beforeHold int
	ending(t, nil)(s.migrations.Cutover(rpc.WithAccount(t.Context(), &account), api.DefaultGroup, func(p api.Progress) {
		if p.What == string(migrate.Hold) {
			beforeHold = account.RoundTrips()
		}
	}))

	const afterwards = 2 // the command reports the move to the cluster, and describes the result
	return account.RoundTrips() - beforeHold - afterwards
}
