package web

import (
	"cmp"
	"context"
	"net"
	"net/url"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/recipe"
)

// attachView has the instructions for attaching a volume.
type attachView struct {
	Recipes  []recipe.Recipe
	Volume   string // of a clone that has several
	Address  string // as the user has entered it
	Host     string // in the instructions
	Loopback bool   // other computers cannot reach that address
	Problem  *api.Problem
}

func attachViewOf(ctx context.Context, v *visit, volume string, rules api.Access) attachView {
	out := attachView{Volume: v.query("volume"), Address: v.query("address")}
	var reachedAt string
	if v.http.Header.Get("X-Forwarded-For") == "" { // a reverse proxy does not forward iSCSI or NBD
		reachedAt = (&url.URL{Host: v.http.Host}).Hostname()
	}

	steps, err := v.site.opt.Source.AttachSteps(ctx, api.AttachRequest{Volume: volume, Address: out.Address}, reachedAt)
	if err != nil {
		out.Problem = api.ProblemOf(err)
		return out
	}

	protocol := recipe.Protocol(volume, rules, v.site.opt.Source.Sessions())
	volumes := []recipe.Volume{{Name: volume, Protocol: protocol, Steps: steps.Steps}}
	out.Recipes = recipe.All(recipe.AttachAndDetach, volumes)

	if u, err := url.Parse(cmp.Or(steps.ISCSI, steps.NBD)); err == nil {
		out.Host = u.Hostname()
		out.Loopback = isLoopback(out.Host)
	}

	return out
}

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }
