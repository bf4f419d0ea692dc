package describe

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

func TestLagAtAProvider(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	said := func(state string, age, lag int64) *rpc.Contact {
		return &rpc.Contact{State: state, AgeMs: proto.Int64(1000 * age), LagMs: proto.Int64(1000 * lag)}
	}

	for _, tc := range []struct {
		contact *rpc.Contact
		lag     float64
		unknown bool
		text    string
	}{
		{said("heard", 1, 0), 0, false, "gateway gw is online;"},
		{said("heard", 1, 42), 42, false, "gateway gw is online;"},
		{said("heard", 10, 0), 10, true, "gateway gw was last online 10s ago;"},
		{said("silent", 70, 0), 70, true, "gateway gw has been unreachable for 1m10s;"},
		{said("silent", 70, 42), 112, true, "gateway gw has been unreachable for 1m10s;"},
		{said("stopped", 70, 0), 0, false, "gateway gw was stopped 1m10s ago;"},
		{said("stopped", 70, 2), 72, false, "gateway gw was stopped 1m10s ago;"},
		{&rpc.Contact{State: "heard", AgeMs: proto.Int64(0)}, 300, true, "gateway gw is online;"}, // an older gateway
		{nil, 300, true, "it is not known whether gateway gw is running;"},                        // an older node
	} {
		var g api.Group
		describeContact(&g, &rpc.GroupStatus{
			GatewayName: "gw",
			Contact:     tc.contact,
			HeadTime:    now.Add(-5 * time.Minute).UnixNano(),
		}, now)
		if text := g.ContactText(); g.LagSeconds != tc.lag || g.LagUnknown != tc.unknown || !strings.HasPrefix(text, tc.text) || !strings.HasSuffix(text, " (5m0s ago)") {
			t.Errorf("%v: lag %v, unknown %v, %q; want %v, %v, %q", tc.contact, g.LagSeconds, g.LagUnknown, text, tc.lag, tc.unknown, tc.text)
		}
	}
}
