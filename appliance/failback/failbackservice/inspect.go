package failbackservice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failback"
	"github.com/weirstor/weir/appliance/restore/vmrestore"
)

// inspect is the dry run of a machine's failback at home. base names the point against which unsent
// writes are saved, and may be empty.
func (s *images) inspect(ctx context.Context, p failback.Permit, base string) (plan vmrestore.Plan, _ error) {
	head, err := s.contentAt(ctx, p, api.LatestPoint)
	if err != nil {
		return plan, err
	}

	target, from := s.targetOf(p), head
	guarded, err := vmrestore.Guarded(ctx, target)
	switch {
	case err != nil:
	case guarded:
		var r imageRecord
		r, err = s.loadRecord(p)
		target = r.limit(target)
	case base != "":
		if from, err = s.contentAt(ctx, p, base); errors.Is(err, api.ErrNotFound) { // the node then uses the newest point too
			from, err = head, nil
		}
		if err == nil {
			plan, err = vmrestore.Inspect(ctx, target, from)
		}
		r := recordOf(plan, from)
		target, head.Domain = r.limit(target), cmp.Or(r.Domain, head.Domain)
	}

	if err == nil {
		plan, err = vmrestore.InspectFailback(ctx, target, head, from.ID, s.savingOf(p))
	}
	return plan, cmp.Or(err, plan.StartError)
}

func (s *images) Preflight(ctx context.Context, p failback.Permit) error {
	_, err := s.inspect(ctx, p, "")
	return err
}

// effectOf describes what a failback does to a VM at home.
func effectOf(plan vmrestore.Plan) string {
	var overwritten, created, detached []string
	for _, d := range plan.Disks {
		switch d.Action {
		case api.RestoreKeep: // a note has the reason
		case api.RestoreCreate:
			created = append(created, d.Image)
		case api.RestoreDetach:
			detached = append(detached, d.Image)
		default:
			overwritten = append(overwritten, d.Image)
		}
	}

	state := "has its unsent writes saved"
	switch {
	case plan.Missing:
		state = "is created"
	case plan.Guarded:
		state = "is already partly overwritten"
	case plan.Running:
		state = "is powered off, and " + state
	}

	sentences := []string{fmt.Sprintf("VM %s %s.", plan.Domain, state)}
	list := func(what string, images []string) {
		if len(images) > 0 {
			sentences = append(sentences, fmt.Sprintf("These images are %s: %s.", what, strings.Join(images, ", ")))
		}
	}

	list("overwritten", overwritten)
	list("created", created)
	list("detached and left unchanged, because the newest recovery point lacks their disks", detached)

	for _, note := range plan.Notes {
		sentences = append(sentences, strings.ToUpper(note[:1])+strings.TrimSuffix(note[1:], ".")+".")
	}

	return strings.Join(sentences, " ")
}
