package web

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
)

// candidatesTimeout bounds the time for which a page waits for the nodes' lists of disks.
const candidatesTimeout = 5 * time.Second

// The sources of a new volume, as values of the query parameter from. Without one, the volume is
// empty.
const (
	fromAdoption = "disk"
	fromImport   = "copy"
)

// newVolumeForm is the form that creates a volume.
type newVolumeForm struct {
	From    string
	Groups  []api.Group // those that can take a volume
	Group   string      // the selected one; empty for a new group
	Offer   diskOffer
	Sources []api.GatewayDisk
	Problem *api.Problem // why the sources are not known
}

// Offers reports whether the user can choose a group. A group fails over as a whole, so a new volume
// gets its own unless the user asks for another one.
func (f newVolumeForm) Offers(g api.Group) bool { return g.Name == f.Group || !isEmptyDefault(g) }

func openVolumes(ctx context.Context, v *visit) error {
	var form newVolumeForm
	wanted := v.query("group")
	for _, g := range v.status.Groups {
		if g.Elsewhere != nil || len(g.Choices) > 0 || isCopied(g) {
			continue
		}
		form.Groups = append(form.Groups, g)
		if g.Name == wanted {
			form.Group = g.Name
		}
	}

	from := v.query("from")
	switch {
	case v.atNode() || v.streams():
	case v.viewer.MayAdminister() && (from == fromAdoption || from == fromImport):
		form.From = from
		sources, err := v.site.opt.Source.SourceDisks(ctx)
		if err != nil {
			form.Problem = api.ProblemOf(err)
		}
		form.Sources = sources
		form.Offer = diskOfferOf(ctx, v)
	default:
		form.Offer = diskOfferOf(ctx, v)
	}

	v.title, v.model = "Volumes", form
	return nil
}

// diskOffer is the list from which an admin chooses a standby disk.
type diskOffer struct {
	Options  []diskOption
	Default  string // the first directory; a disk is never chosen for the user
	Unknown  bool   // the cluster has not answered
	HasData  bool   // a disk has data
	NoSerial bool   // a disk lacks a serial number
}

type diskOption struct{ api.DiskCandidate }

// Label describes the option in a line.
func (o diskOption) Label() string {
	size := humanize.IBytes(toUint(o.Size))
	if o.State == api.CandidateDirectory {
		return fmt.Sprintf("A new file on %s, %s free (%s)", o.Node, size, o.Place)
	}
	return fmt.Sprintf("Disk of %s on %s, %s (%s)", size, o.Node, o.State.Text(), path.Base(o.Place))
}

func diskOfferOf(ctx context.Context, v *visit) diskOffer {
	if !v.viewer.MayAdminister() || v.streams() || v.status.Outage != nil { // a stream does not render the forms
		return diskOffer{Unknown: true}
	}

	ctx, cancel := context.WithTimeout(ctx, candidatesTimeout)
	defer cancel()

	all, err := v.site.opt.Source.DiskCandidates(ctx)
	offer := diskOffer{Unknown: err != nil}
	for _, c := range all {
		offer.Options = append(offer.Options, diskOption{c})
		switch c.State {
		case api.CandidateDirectory:
			offer.Default = cmp.Or(offer.Default, c.ID)
		case api.CandidateHasData:
			offer.HasData = true
		case api.CandidateNoSerial:
			offer.NoSerial = true
		}
	}

	return offer
}
