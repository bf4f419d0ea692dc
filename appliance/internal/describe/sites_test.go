package describe

import (
	"strings"
	"testing"

	"github.com/weirstor/weir/replicate/rpc"
)

func TestSiteRisk(t *testing.T) {
	// A host is NAME:HOSTNAME:SITE.
	for hosts, want := range map[string]bool{
		"gw:a: p1:x:":                            false,
		"gw:a: p1:a:":                            false,
		"gw:a: p1:x: p2:y:":                      true,
		"gw:a: p1:x:dr p2:y:dr":                  false,
		"gw:a: p1:x: p2:y: p3:a:":                false,
		"gw:a: gw2:b: p1:x: p2:a: p3:b:":         true,
		"gw:a:east gw2:b:west p1:x: p2:a: p3:b:": false,
		"gw:a:home p1:x: p2:y:home p3:z:home":    true,
		"gw:a:home p1:x:home":                    true,
		"gw:a: p1:x: p2:y: p3:a: p4:b: gw2:b:":   true,
		"gw:a: p1:a: p2:a: p3:a:":                false,
	} {
		st, gateways := &rpc.StatusReply{}, []string(nil)
		for host := range strings.FieldsSeq(hosts) {
			f := strings.Split(host, ":")
			h := &rpc.HostRecord{Role: "gateway", Name: f[0], Hostname: f[1], Site: f[2]}
			if st.Hosts = append(st.Hosts, h); host[0] == 'p' {
				h.Role, st.Nodes = "node", append(st.Nodes, &rpc.NodeStatus{Name: h.Name, Voter: true})
			} else {
				gateways = append(gateways, h.Name)
			}
		}

		if got := SiteRisk(st, gateways); (got != nil) != want {
			t.Errorf("%s: %v", hosts, got)
		}
	}
}
