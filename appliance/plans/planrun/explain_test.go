package planrun

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/hypervisor"
)

func TestExplain(t *testing.T) {
	m := planned("web", 1, api.PlanCheck{Kind: api.CheckPort, Argument: "10.0.30.11:443"})
	m.Results = []api.CheckResult{{Check: "port 10.0.30.11:443", Detail: "the port is closed"}}

	const check = `The check "port 10.0.30.11:443" did not pass within 1m0s: the port is closed.`
	right, wrong := []netip.Addr{netip.MustParseAddr("10.0.30.11")}, []netip.Addr{netip.MustParseAddr("10.0.30.12")}
	for _, c := range []struct {
		seen observation
		want string
	}{
		{observation{
			readKnown: true,
			bytesRead: 512,
			firmware:  api.FirmwareBIOS,
		}, "It did not boot: it read only 512 B from its disks, so no operating system was loaded. " +
			"Check the boot loader, the boot order, and whether the firmware bios is right."},
		{observation{
			readKnown: true,
			bytesRead: 20 << 20,
			silent:    true,
		}, "It did not finish booting: it read 20 MiB from its disks, but sent nothing on the network, " +
			"and no guest agent answers. The guest may lack a driver for its disks or its network interfaces."},
		{observation{agent: true, silent: true}, check + " It sent nothing on the network, so its interface is probably not configured."},
		{observation{addresses: wrong, warnings: []string{"One.", "Two."}}, check + " It used 10.0.30.12, and not 10.0.30.11. Its source had warned: One. Two"},
		{observation{addresses: right, warnings: []string{"One."}}, check},
		{observation{addresses: wrong}, check + " It used 10.0.30.12, and not 10.0.30.11."},
		{observation{addresses: right, outside: []string{"a", "b", "c", "d"}}, check + " It tried to reach a, b, c and 1 more, which no machine in the plan provides."},
		{observation{outside: []string{"a"}, laterSteps: true}, check + " It tried to reach a, which no machine in this step or an earlier one provides."},
	} {
		c.seen.state = hypervisor.Running
		if got := explain(m, c.seen); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}

func TestGuestOutputIsPrintable(t *testing.T) {
	if got := printable(lastLine([]byte("first\n\x1b[2Jred\rtext and more\n")), 12); got != " [2Jred text…" {
		t.Errorf("got %q", got)
	}
}

func TestDomainNamesAreUnique(t *testing.T) {
	if got := domainNames([]string{"a-b/c", "a/b-c", "a/d"}); !slices.Equal(got, []string{"a-b-c", "a-b-c-2", "a-d"}) {
		t.Errorf("got %q", got)
	}
}
