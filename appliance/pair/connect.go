package pair

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/pair/link"
	"github.com/weirstor/weir/appliance/pair/vote"
	"github.com/weirstor/weir/intercept/mirror"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/backoff"
)

const (
	dialInterval   = 250 * time.Millisecond
	listenInterval = time.Second
)

// dials reports whether this member opens the link. Only one member does, so that they never open
// two at once.
func (seen *snapshot) dials() bool {
	st := seen.state
	return st.hasPartner() && st.Record.State != vote.Retired && bytes.Compare(st.Record.Copy[:], st.Partner.ID[:]) < 0
}

// dial keeps a link to the partner open, if that is this member's task.
func (s *Supervisor) dial() {
	for {
		st := s.await(s.ctx, (*snapshot).dials).state
		if s.ctx.Err() != nil {
			return
		}
		next := time.Now().Add(dialInterval)
		if l, err := link.Dial(s.ctx, st.Key, st.Partner.Link.String(), st.Partner.ID, mirror.Conns); err != nil {
			s.noteFault(err)
		} else {
			_ = s.runSession(st.Partner.ID, l) // it has recorded the reason
		}
		_ = backoff.Sleep(s.ctx, time.Until(next))
	}
}

// listen accepts links and joins on l until stopListening. If l is nil, it opens the member's link
// address, and keeps trying, because a primary must serve hosts even if the link's network is down.
// The caller holds the mutex.
func (s *Supervisor) listen(l net.Listener) {
	ctx, cancel := context.WithCancel(s.ctx)
	done, st := make(chan struct{}), s.state
	s.stopListening, s.listening = cancel, done

	s.tasks.Go(func() {
		defer close(done)

		for l == nil {
			var err error
			if l, err = net.Listen("tcp", st.Link.String()); err != nil {
				if s.noteFault(err); backoff.Sleep(ctx, listenInterval) != nil {
					return
				}
			}
		}

		if err := link.Serve(ctx, l, st.Key, mirror.Conns, acceptor{s}); err != nil {
			s.noteFault(err)
		}
	})
}

// acceptor implements link.Member.
type acceptor struct{ *Supervisor }

// IsPartner implements link.Member.
func (s acceptor) IsPartner(id link.ID) bool { return s.seen.Load().state.Partner.ID == id }

// Linked implements link.Member.
func (s acceptor) Linked(partner link.ID, l *link.Link) {
	s.tasks.Go(func() { _ = s.runSession(partner, l) }) // it records the reason
}

// JoinSecret implements link.Member.
func (s acceptor) JoinSecret(id link.ID) string { return s.seen.Load().state.Invitation.secretFor(id) }

func (i invitation) secretFor(id link.ID) string {
	if i.UsedBy != (link.ID{}) && i.UsedBy != id || !i.Expires.IsZero() && time.Now().After(i.Expires) {
		return ""
	}
	return i.Secret
}

// nameBytesMax bounds the name of a partner.
const nameBytesMax = 255

// Admit implements link.Member.
func (s acceptor) Admit(id link.ID, a link.Applicant) (link.Welcome, *link.Refusal) {
	stored, err := mirror.Usage(vfs.OS{}, s.opt.Data, s.opt.IsLocal)
	if err != nil {
		return link.Welcome{}, &link.Refusal{Reason: "the primary cannot read its data directory: " + err.Error()}
	}
	if refusal := s.checkApplicant(a, stored); refusal != nil {
		return link.Welcome{}, refusal
	}

	gateway, refusal := s.recordPartner(partner{ID: id, Name: a.Name, Link: a.Link})
	if refusal != nil {
		return link.Welcome{}, refusal
	}

	s.opt.Event("info", "pair.joined", fmt.Sprintf("%s at %s has joined the pair", a.Name, a.Link))
	gateway.Audit(api.AuditEntry{
		Who:    a.Name,
		Via:    "token",
		From:   a.Link.Addr().String(),
		Action: "joinPair",
		Target: "/pair",
	})

	free, _ := vfs.OS{}.Free(s.opt.Data) // an unknown amount causes no warning
	warning := smallerDiskWarning(a, s.opt.Name, stored+free)
	if warning != "" {
		s.opt.Event("warning", "pair.smaller_disk", warning)
	}

	providers, _ := certs.Members(s.opt.Data) // the configured ones are enough
	if len(providers) == 0 {
		providers = s.Providers()
	}
	return link.Welcome{Name: s.opt.Name, Providers: providers, Warning: warning}, nil
}

// smallerDiskWarning returns "" unless the applicant has less space for the pair's data than the
// primary's capacity, in bytes. Equal disks differ a little in their other files.
func smallerDiskWarning(a link.Applicant, primary string, capacity int64) string {
	if a.FreeBytes >= capacity-capacity/10 {
		return ""
	}
	return fmt.Sprintf("the disk of %s has space for %s, and that of %s for %s. If the data outgrows the smaller disk, "+
		"the primary continues alone, and no takeover is possible",
		a.Name, humanize.IBytes(uint64(a.FreeBytes)), primary, humanize.IBytes(uint64(capacity)))
}

// SharedSettings implements link.Member.
func (s acceptor) SharedSettings() (link.Settings, error) { return s.opt.SharedSettings() }

// checkApplicant refuses a machine that could not be the secondary. needed is the size of the
// primary's data, in bytes.
func (s acceptor) checkApplicant(a link.Applicant, needed int64) *link.Refusal {
	st := s.seen.Load().state
	switch {
	case a.Address != st.Address:
		return &link.Refusal{Reason: fmt.Sprintf("the service address of the pair is %s, not %s", st.Address, a.Address)}
	case len(a.Name) > nameBytesMax || checkLink(a.Link, st.Address) != nil || a.Link == st.Link:
		return &link.Refusal{Reason: fmt.Sprintf("%s cannot be the second gateway's end of the link", a.Link), Advice: "give its own address with --link"}
	case a.FreeBytes < needed:
		return &link.Refusal{
			Advice: "give the second gateway a data disk that is as large as the primary's",
			Reason: fmt.Sprintf("the primary stores %s, and the second gateway has only %s free", humanize.IBytes(uint64(needed)), humanize.IBytes(uint64(max(a.FreeBytes, 0)))),
		}
	}

	return nil
}

// recordPartner replaces the partner. A former one cannot take over any more, because this member
// is alone in a later generation.
func (s acceptor) recordPartner(p partner) (Gateway, *link.Refusal) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if !s.turn.isStarted() || s.state.Record.State != vote.Alone || s.session != nil || s.state.Invitation.secretFor(p.ID) == "" {
		return nil, &link.Refusal{
			Reason: "the gateway that created the token is starting, has a partner again, or is no longer the primary",
			Advice: api.Step("to see its state, run on that gateway", "weir pair status"),
		}
	}

	s.state.Partner, s.state.Invitation.UsedBy = p, p.ID
	s.mustSave()
	s.publish()
	return s.turn.gateway, nil
}
