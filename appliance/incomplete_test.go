package appliance

import (
	"context"
	"os"
	"slices"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/classify/fs/fstest"
)

// A cutover looks for incomplete storage while the machine is stopped.
func TestIncompleteStorageTakesOneRoundTrip(t *testing.T) {
	firstDisk, err := os.ReadFile(fstest.SpanningLVM(t)[0])
	if err != nil {
		t.Fatal(err)
	}

	s := startRemoteGateway(t)
	host := dial(t, s, "v")
	defer host.Close()
	if err := host.WriteAt(firstDisk, 0, false); err != nil {
		t.Fatal(err)
	}
	ending(t, nil)(s.verifier.Wait(t.Context(), "v", quiet))

	wantRoundTrips(t, "the search", 1, func(string) {}, func(ctx context.Context, _ string) error {
		broken, err := s.main().Incomplete(ctx, api.SourceServer)
		if !slices.Contains(broken, `logical volume "vg/root"`) {
			t.Errorf("the incomplete storage is %q", broken)
		}
		return err
	})
}
