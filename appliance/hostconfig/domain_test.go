package hostconfig

import (
	"encoding/xml"
	"os/exec"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestDomain(t *testing.T) {
	o := Machine{Name: "it's", MemoryBytes: 1 << 30, CPUs: 2}
	disks := api.Migration{Disks: []api.MigrationDisk{{Place: "/var/lib/vm/a,b.img"}, {Place: "/dev/vg/web"}, {Place: "nbd+unix:///x?socket=/run/x.sock"}}}
	served := &api.MigrationClone{Volumes: []api.MigrationCloneVolume{{Volume: "v", Place: "/srv/v.img", Attach: api.Attach{NBD: "nbd://10.0.0.5:10810/v@cutover-1"}}}}
	for _, x := range []struct {
		m    api.Migration
		want []string
	}{
		{disks, []string{`<disk type="file" device="disk">`, `file="/var/lib/vm/a,b.img"`, `<disk type="block" device="disk">`, `dev="/dev/vg/web"`,
			`protocol="nbd" name="x"`, `transport="unix" socket="/run/x.sock"`, `dev="vdc"`, `<memory unit="MiB">1024</memory>`}},
		{api.Migration{Clone: served}, []string{`protocol="nbd" name="v@cutover-1"`, `<host name="10.0.0.5" port="10810">`}},
		{api.Migration{Clone: &api.MigrationClone{Filled: true, Volumes: served.Volumes}}, []string{`file="/srv/v.img"`}},
	} {
		got, err := o.DomainXML(Disks(x.m))
		if err != nil || xml.Unmarshal([]byte(got), new(domainXML)) != nil {
			t.Fatalf("%v: %s", err, got)
		}
		for _, w := range x.want {
			if !strings.Contains(got, w) {
				t.Errorf("%s is not in\n%s", w, got)
			}
		}
	}
	got, err := o.CommandLine(Disks(disks))
	if err != nil {
		t.Fatal(err)
	}
	for _, w := range []string{`'driver=file,filename=/var/lib/vm/a,,b.img,cache.direct=on,node-name=place0'`, `'driver=host_device,filename=/dev/vg/web,`,
		`server.type=unix,server.path=/run/x.sock,export=x`, `-name 'it'\''s'`} {
		if !strings.Contains(got, w) {
			t.Errorf("%s is not in\n%s", w, got)
		}
	}
	if err := exec.Command("sh", "-n", "-c", got).Run(); err != nil {
		t.Errorf("the command line is none: %v\n%s", err, got)
	}
	if _, err := o.CommandLine(Disks(api.Migration{})); err == nil {
		t.Error("a machine without disks")
	}
}
