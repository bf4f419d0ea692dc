package web

import (
	"cmp"
	"context"
	"net"
	"net/url"
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// hostKinds has the headings of the recipes, in the order of the page.
var hostKinds = []struct{ id, title string }{
	{"linux-iscsi", "Linux, iSCSI"}, {"linux-nbd", "Linux, NBD"}, {"multipath", "Linux, dm-multipath"}, {"windows", "Windows"}, {"esxi", "ESXi"},
	{"qemu", "QEMU"}, {"libvirt-secret", "libvirt, CHAP secret"}, {"libvirt", "libvirt"}, {"libvirt-iscsi", "libvirt, iSCSI"},
	{"none", "No host can attach it"},
}

// attachView has the instructions for attaching a volume.
type attachView struct {
	Recipes  []titledRecipe
	Volume   string // of a clone that has several
	Address  string // as the user has entered it
	Host     string // in the instructions
	Loopback bool   // other computers cannot reach that address
	Problem  *api.Problem
}

type titledRecipe struct {
	api.AttachRecipe
	Title string
}

func attachViewOf(ctx context.Context, v *visit, volume string) attachView {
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

	for _, kind := range hostKinds {
		if i := slices.IndexFunc(steps.Steps, func(r api.AttachRecipe) bool { return r.ID == kind.id }); i >= 0 {
			out.Recipes = append(out.Recipes, titledRecipe{steps.Steps[i], kind.title})
		}
	}

	if u, err := url.Parse(cmp.Or(steps.ISCSI, steps.NBD)); err == nil {
		out.Host = u.Hostname()
		out.Loopback = isLoopback(out.Host)
	}

	return out
}

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }
