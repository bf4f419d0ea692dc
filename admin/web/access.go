package web

import (
	"context"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
)

const accessEvery = 3 * time.Second // refresh interval for one viewer

// accessView describes who may attach a volume.
type accessView struct {
	Problem   string // why the rules are not known
	Exposed   string // a warning if remote machines may attach without authentication
	Restrict  string // the command that restricts access
	ReadOnly  bool
	Sharing   bool
	Rules     []string
	Protocols []api.ProtocolAccess
}

func accessOf(ctx context.Context, v *visit, volume string) accessView {
	a, err := cachedCall(v, "access", accessEvery, func() (api.Access, error) { return v.site.opt.Source.Access(ctx, volume) })
	if err != nil {
		return accessView{Problem: err.Error()}
	}
	out := accessView{ReadOnly: a.ReadOnly, Sharing: a.Sharing, Rules: rulesOf(a), Protocols: a.Protocols}
	out.Exposed, out.Restrict = api.Exposure(volume, a, v.status.Addresses)
	if a.Warning != "" {
		out.Exposed, out.Restrict = a.Warning, api.RequireAuthCommand(volume)
	}
	return out
}

// rulesOf describes each access rule.
func rulesOf(a api.Access) (out []string) {
	add := func(kind, name string, readOnly bool) {
		if readOnly || a.ReadOnly {
			name += ", to read"
		}
		out = append(out, fmt.Sprintf("%s %s", kind, name))
	}

	if a.LocalOnly {
		add("privileged clients", "on this computer", false)
	}

	for _, e := range a.Hosts {
		add("host", e.Name, e.ReadOnly)
	}

	for _, e := range a.Initiators {
		add("initiator", e.Name, e.ReadOnly)
	}

	for _, e := range a.Users {
		add("CHAP user", e.Name, e.ReadOnly)
	}

	for _, e := range a.TLS {
		add("certificate of", e.Name, e.ReadOnly)
	}

	return out
}
