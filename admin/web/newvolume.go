package web

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
)

// candidatesTimeout bounds the time for which a page waits for the nodes' lists of disks.
const candidatesTimeout = 5 * time.Second

// newVolumeForm is the form that creates a volume.
type newVolumeForm struct {
	Groups []string // those that can take a volume
	Group  string   // the selected one; empty for a new group
	Offer  diskOffer
}

func openVolumes(ctx context.Context, v *visit) error {
	var form newVolumeForm
	for _, g := range v.status.Groups {
		if g.Elsewhere == nil && len(g.Choices) == 0 && !isCopied(g) {
			form.Groups = append(form.Groups, g.Name)
		}
	}
	if wanted := cmp.Or(v.query("group"), api.DefaultGroup); slices.Contains(form.Groups, wanted) {
		form.Group = wanted
	}
	if !v.atNode() {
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
