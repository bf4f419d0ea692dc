package admin

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

func sum16(b []byte) string {
	h := sha256.Sum256(b)
	return hex.EncodeToString(h[:8])
}

// matchesAny reports whether a list of entity tags, or *, holds tag.
func matchesAny(headers []string, tag string) bool {
	for _, h := range headers {
		for t := range strings.SplitSeq(h, ",") {
			if t = strings.TrimSpace(t); t == "*" || t == tag {
				return true
			}
		}
	}
	return false
}

// allStates says, by path, what can be changed of a resource: it makes the ETag, and before and after in the audit log.
func (s *Server) allStates() map[string]func(context.Context, *request) (any, error) {
	return map[string]func(context.Context, *request) (any, error){
		"/volumes/{volume}": func(ctx context.Context, r *request) (any, error) {
			v, err := s.getVolume(ctx, r)
			if err != nil {
				return nil, err
			}
			x := v.(api.Volume)
			return map[string]any{"name": x.Name, "id": x.ID, "group": x.Group, "size": x.Size, "block_size": x.BlockSize, "image": x.Image}, nil
		},
		"/volumes/{volume}/access": func(ctx context.Context, r *request) (any, error) {
			return s.backend.Access(ctx, r.segment("volume"))
		},
		"/volumes/{volume}/packaging": func(ctx context.Context, r *request) (any, error) {
			return s.backend.Packaging(ctx, r.segment("volume"))
		},
		"/groups/{group}": func(ctx context.Context, r *request) (any, error) {
			g, err := s.group(ctx, r)
			return map[string]any{"name": g.Name, "id": g.ID, "throttle": g.Rates.Throttle, "limit": limitOf(g), "objective": g.ObjectiveSeconds}, err
		},
		"/groups/{group}/mode": func(ctx context.Context, r *request) (any, error) {
			g, err := s.group(ctx, r)
			return map[string]any{"mode": g.Mode.Mode, "degrade_after": g.Mode.DegradeAfter}, err
		},
		"/groups/{group}/act": func(ctx context.Context, r *request) (any, error) {
			g, err := s.group(ctx, r)
			return map[string]any{"id": g.ID, "timeline": g.Timeline, "replication": g.Replication, "choices": g.Choices, "deciding": g.Deciding}, err
		},
		"/groups/{group}/retention": func(ctx context.Context, r *request) (any, error) {
			p, err := s.backend.Retention(ctx, r.segment("group"))
			return p.Retention, err
		},
		"/groups/{group}/lock": func(ctx context.Context, r *request) (any, error) {
			l, err := s.backend.Lock(ctx, r.segment("group"))
			return map[string]any{"days": l.Days, "quota_bytes": l.QuotaBytes}, err
		},
		"/groups/{group}/migration": func(ctx context.Context, r *request) (any, error) {
			m, err := s.backend.Migration(ctx, r.segment("group"))
			return map[string]any{"group": m.Group, "state": m.State}, err
		},
		"/groups/{group}/snapshots/{point}": func(ctx context.Context, r *request) (any, error) {
			p, err := s.backend.Snapshot(ctx, r.segment("group"), r.segment("point"))
			return map[string]any{"group": p.Group, "name": p.Name, "point": p.Point}, err
		},
		"/disks/{disk}":   s.diskState,
		"/clones/{clone}": s.cloneState,
		"/users/{user}": func(_ context.Context, r *request) (any, error) {
			return s.gate.User(r.segment("user"))
		},
		"/tokens/{token}": func(_ context.Context, r *request) (any, error) {
			for _, t := range s.gate.Tokens() {
				if n := r.segment("token"); t.ID == n || t.Name == n {
					return map[string]any{"id": t.ID, "name": t.Name, "role": t.Role, "by": t.By, "expires": t.Expires}, nil
				}
			}
			return nil, api.ErrNotFound
		},
	}
}

func (s *Server) group(ctx context.Context, r *request) (api.Group, error) {
	v, err := s.getGroup(ctx, r)
	if err != nil {
		return api.Group{}, err
	}
	return v.(api.Group), nil
}

func (s *Server) diskState(ctx context.Context, r *request) (any, error) {
	list, err := s.backend.Disks(ctx)
	if err != nil {
		return nil, err
	}
	for _, d := range list {
		if d.ID == r.segment("disk") {
			return map[string]any{"id": d.ID, "volume": d.Volume, "kind": d.Kind, "place": d.Place, "policy": d.Policy}, nil
		}
	}
	return nil, fmt.Errorf("%w: disk", api.ErrNotFound)
}

func (s *Server) cloneState(ctx context.Context, r *request) (any, error) {
	list, err := s.backend.Clones(ctx)
	if err != nil {
		return nil, err
	}
	for _, c := range list {
		if c.Name == r.segment("clone") {
			return map[string]any{"id": c.ID, "name": c.Name, "group": c.Group, "point": c.Point, "read_only": c.ReadOnly}, nil
		}
	}
	return nil, fmt.Errorf("%w: clone", api.ErrNotFound)
}

// limitOf is what of a limit a person has set.
func limitOf(g api.Group) string {
	if g.Limit == nil {
		return ""
	}
	return g.Limit.Schedule + " " + g.Limit.Zone
}
