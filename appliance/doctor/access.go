package doctor

import (
	"context"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/config"
)

const accessTimeout = 10 * time.Second

// access reports volumes that any remote host may attach. Only a running daemon knows them.
func (r *report) access(ctx context.Context, c config.Config) {
	if c.Data != "" && r.openVolumes(ctx, c.Data) == nil {
		return
	}
	at := api.Addresses{
		NBDListeners:   c.NBD + "," + c.ServeNBD,
		ISCSIListeners: c.ISCSI + "," + c.ServeISCSI,
		NBDCertified:   c.NBDTLS == "require" && c.NBDTLSClients != "",
	}
	if open := at.OpenToOthers(); len(open) > 0 {
		r.add("access", Note, "to check each volume, run this again while the daemon is running",
			"at %s, other computers can attach the volumes whose access rules admit them", strings.Join(open, " and "))
	}
}

func (r *report) openVolumes(ctx context.Context, data string) error {
	ctx, cancel := context.WithTimeout(ctx, accessTimeout)
	defer cancel()

	d, err := client.New(client.Options{Data: data})
	if err != nil {
		return err
	}
	defer d.Close()

	st, err := d.Status(ctx)
	if err != nil {
		return err
	}

	names, err := servedToOthers(ctx, d, st)
	if err != nil {
		return err
	}

	before := len(r.findings)

	for _, name := range names {
		rules, err := d.Access(ctx, name)
		if err != nil {
			return err
		}
		if text, action := api.Exposure(name, rules, st.Addresses); text != "" {
			r.add("access", Warning, action, "%s", text)
		}
	}

	if len(r.findings) == before {
		r.add("access", OK, "", "no volume is open to all other computers")
	}
	return nil
}

// servedToOthers lists a gateway's volumes or a node's clones, if other machines can reach them.
func servedToOthers(ctx context.Context, d *client.Client, st api.Status) (names []string, err error) {
	if len(st.Addresses.OpenToOthers()) == 0 {
		return nil, nil
	}

	if st.Role != api.RoleProvider {
		for _, v := range st.Volumes {
			names = append(names, v.Name)
		}
		return names, nil
	}

	clones, err := d.Clones(ctx)
	for _, c := range clones {
		for _, v := range c.Volumes {
			names = append(names, v.Export)
		}
	}

	return names, err
}
