package failbackservice

import (
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/protect/vm"
)

func TestFilledDiskKeepsItsID(t *testing.T) {
	domain, err := virt.ParseXML(`<domain><devices><disk type='network'><driver type='raw'/>
		<source protocol='nbd' name='clone/web-vda'><host socket='/run/nbd'/></source><target dev='vda'/></disk></devices></domain>`)
	if err != nil {
		t.Fatal(err)
	}
	before := vm.Identify(t.Context(), domain)
	before.Write(domain)
	replaceExports(domain, []api.CloneVolume{{Export: "clone/web-vda", Place: "/srv/web-vda.raw"}})
	if after := vm.Identify(t.Context(), domain); after[0].ID != before[0].ID || after[0].Sources[0] != "/srv/web-vda.raw" {
		t.Errorf("the disk was %v, and is %v", before, after)
	}
}
