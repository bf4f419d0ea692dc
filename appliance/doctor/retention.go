package doctor

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
)

// minimumRetention checks the cluster of the daemon that is running in data. The setting protects
// nothing if the node runs at the source.
func (r *report) minimumRetention(ctx context.Context, data string) {
	ctx, cancel := context.WithTimeout(ctx, accessTimeout)
	defer cancel()

	d, err := client.New(client.Options{Data: data})
	if err != nil {
		return
	}
	defer d.Close()

	st, err := d.Status(ctx)
	if err != nil || st.Cluster == nil || st.Role == api.RoleAll {
		return
	}

	m, level := st.Cluster.MinimumRetention, Note // a gateway cannot change it
	if m.Days > 0 {
		level = OK
	} else if st.Role == api.RoleProvider {
		level = Warning
	}

	r.add("retention", level, m.Action(), "%s", m.Text())
}
