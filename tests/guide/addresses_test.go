package guide

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// translationScript runs in the hypervisor's namespace, with the blocks of the manual as its
// arguments. It prints the address from which each connection arrives.
const translationScript = `mount -t tmpfs run /run; mkdir /run/cgi-bin
printf '#!/bin/sh\necho; echo $REMOTE_ADDR\n' >/run/cgi-bin/peer; chmod +x /run/cgi-bin/peer
attach() {
	ip netns add $1; ip link add $2 up type veth peer name eth0 netns $1
	ip -n $1 link set eth0 up; ip -n $1 address add $3/24 dev eth0; ip -n $1 route add $4 via $5
	ip netns exec $1 busybox httpd -p $3:80 -h /run
}
connect() { ip netns exec $1 timeout ${3:-60} busybox wget -Y off -qO- http://$2/cgi-bin/peer 2>/dev/null || echo none; }
attach client eno1 192.0.2.2 10.9.20.0/24 192.0.2.1; ip address add 192.0.2.1/24 dev eno1
eval "$1"
for n in 5 6; do attach copy$n tap$n 10.0.20.$n default 10.0.20.1; ip link set tap$n master br20; done
connect client 10.9.20.5 1
eval "$2"
connect client 10.9.20.5; connect client 10.9.20.6; connect copy5 192.0.2.2; connect copy6 192.0.2.2; connect copy5 10.0.20.6
eval "$3"
nft list ruleset; ip link show type bridge`

// TestGuideOtherAddresses runs the commands of addresses.md, with a client and two copies in
// network namespaces.
func TestGuideOtherAddresses(t *testing.T) {
	testenv.NeedRoot(t, "create network namespaces")
	testenv.Need(t, "nft", "ip", "busybox", "unshare")
	page, err := os.ReadFile("../../docs/guide/addresses.md")
	if err != nil {
		t.Fatal(err)
	}

	blocks := regexp.MustCompile(`(?m)(^ {4}.*\n)+`).FindAllString(string(page), -1)
	if len(blocks) != 3 {
		t.Fatalf("the page has %d blocks of commands, want 3", len(blocks))
	}

	args := []string{"unshare", "--net", "--pid", "--kill-child", "--mount-proc", "sh", "-ec", translationScript, "sh"}
	for _, block := range blocks {
		args = append(args, regexp.MustCompile(`(?m)^ +`).ReplaceAllString(block, ""))
	}

	out, err := harness.Run(t.Context(), args...)
	if got, want := strings.Join(strings.Fields(out), " "), "none 192.0.2.2 192.0.2.2 10.9.20.5 10.9.20.6 10.0.20.5"; err != nil || got != want {
		t.Errorf("the connections came from %q, want %q: %v", got, want, err)
	}
}
