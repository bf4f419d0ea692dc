package failover

import (
	"encoding/json"
	"testing"
)

// storedReply is a reply of release 0.6.0.
const storedReply = `{"served":{"gateway":"","group":"gw1-main","home":"","volumes":[{"name":"ds","id":"1","block_size":512,` +
	`"attach":{"iscsi":"iscsi://192.0.2.1:3260/iqn.2026-11.io.weir:ds/0"},"access":{"users":[{"name":"esx"}]}}]}}`

func TestStoredReply(t *testing.T) {
	reply, err := decodeReply([]byte(storedReply))
	if err != nil || reply.Served.Group != "gw1-main" || len(hostSteps(reply.Served.Volumes)) == 0 {
		t.Errorf("%+v, %v", reply.Served, err)
	}
}

// No reply of a gateway makes the node panic, or counts as a success although it has an error.
func FuzzReply(f *testing.F) {
	f.Add([]byte(storedReply))
	f.Add([]byte(`{"error":"its replication is off"}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		reply, err := decodeReply(text)
		if err == nil && (reply.Error != "" || !json.Valid(text)) {
			t.Errorf("accepted: %s", text)
		}
		if reply.Served != nil {
			hostSteps(reply.Served.Volumes)
		}
	})
}
