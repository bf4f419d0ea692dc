package frontend

import (
	"fmt"
	"strconv"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/access"
)

// Sessions implements admin.Overview.
func (s *Servers) Sessions() []api.Session {
	if err := s.proc.CheckStarted(); err != nil {
		return nil
	}
	at := make(map[uint64]*api.Session)
	var out []api.Session
	sessions := s.admission.table.Sessions()
	for _, p := range sessions {
		out = append(out, describeSession(p))
	}
	for i := range out {
		at[sessions[i].ID] = &out[i]
	}
	if d := s.nbd; d != nil {
		for _, x := range d.Sessions() {
			if o := sessionOf(at, x.Attachment); o != nil {
				o.TLS = x.TLS
				o.Commands, o.ReadBytes, o.WrittenBytes, o.InFlight = x.Requests, x.BytesRead, x.BytesWritten, x.InFlight
			}
		}
	}
	if d := s.iscsi; d != nil {
		for _, x := range d.Sessions() {
			if o := sessionOf(at, x.Attachment); o != nil {
				o.Commands, o.ReadBytes, o.WrittenBytes, o.InFlight = x.Commands, x.BytesRead, x.BytesWritten, x.InFlight
			}
		}
	}
	return out
}

// sessionOf finds the session that was given a place.
func sessionOf(at map[uint64]*api.Session, attachment any) *api.Session {
	if p, ok := attachment.(*access.Session); ok {
		return at[p.ID]
	}
	return nil
}

func describeSession(p *access.Session) api.Session {
	out := api.Session{
		ID: strconv.FormatUint(p.ID, 10), Door: string(p.Client.Protocol), Remote: p.Client.Remote, Name: p.Client.Initiator,
		User: p.Client.User, Volume: p.Name, ReadOnly: p.Reader, Since: p.Since,
	}
	if len(p.Client.TLS) > 0 {
		out.Name = p.Client.TLS[0]
	}
	return out
}

func parseSession(id string) (uint64, error) {
	n, err := strconv.ParseUint(id, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%w: session %q is not a number", api.ErrInvalid, id)
	}
	return n, nil
}

func noSession(id string) error { return fmt.Errorf("%w: session %s", api.ErrNotFound, id) }

// AttachedTo returns who is attached to an export, at the frontends of a gateway or of a provider; empty when nobody is.
func (s *Servers) AttachedTo(export string) string {
	for _, x := range s.Sessions() {
		if x.Volume == export {
			return x.Remote
		}
	}
	return ""
}
