package web

import (
	"context"
	"errors"
	"fmt"
	"html/template"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// page is a kind of page, or a fragment that is fetched separately.
type page struct {
	path     string
	file     string // in templates; defines "content" and the parts
	nav      string // the page's navigation entry
	role     Role   // the required role
	fragment bool   // render only "content", for insertion into another page
	// redirect, if not nil, returns the address of a page that answers the request instead, or "".
	redirect func(v *visit) string
	// open loads the page's subject and sets the visit's title and model. It is called once.
	open func(ctx context.Context, v *visit) error
	// parts returns the live parts. It is called once a second, and is nil for a static page.
	parts func(ctx context.Context, v *visit) ([]part, error)
	// variant, if not nil, names the state on which the content outside the parts depends. The
	// browser reloads the page when it changes.
	variant func(v *visit) string
	// long replaces parts for a slow operation. It reports progress and returns the data for
	// "content".
	long func(ctx context.Context, v *visit, report func(api.Progress)) (any, error)
	// samples returns the new chart data since the last call, or nil. The field is nil for a page
	// without charts.
	samples func(v *visit) any

	tmpl templates
}

// part is a piece of a page that is replaced when it changes.
type part struct {
	ID       string
	Template string
	Data     any
}

// rendered is a part as the browser gets it.
type rendered struct {
	ID   string        `json:"id"`
	HTML template.HTML `json:"html"`
}

// visit is one viewer's request for one page. It is not safe for concurrent use.
type visit struct {
	site   *Site
	http   *http.Request
	page   *page
	viewer Viewer
	status api.Status
	title  string
	model  any
	memory map[string]cachedResult
	cursor time.Time // up to which samples were sent

	journals map[string]journalReading // by group ID; see nodeDay
}

func (v *visit) query(name string) string { return strings.TrimSpace(v.http.URL.Query().Get(name)) }

func (v *visit) atNode() bool { return v.status.Role == api.RoleProvider }

// streams reports whether the browser has asked for server-sent events.
func (v *visit) streams() bool {
	return strings.Contains(v.http.Header.Get("Accept"), "text/event-stream")
}

// cachedResult is the cached result of a call that costs more than a status.
type cachedResult struct {
	at    time.Time
	value any
	err   error
}

// cachedCall caches the result of read for this visit, and refreshes it after the interval every.
func cachedCall[T any](v *visit, key string, every time.Duration, read func() (T, error)) (T, error) {
	m, ok := v.memory[key]
	if !ok || time.Since(m.at) >= every {
		value, err := read()
		m = cachedResult{time.Now(), value, v.explainOutage(err)}
		v.memory[key] = m
	}
	value, _ := m.value.(T)
	return value, m.err
}

// layoutData is the template data for the layout and the page's frame.
type layoutData struct {
	Status api.Status
	Viewer Viewer
	Title  string
	Nav    string
	Model  any
	Parts  []rendered
	Layout string   // see visit.layout
	Back   *url.URL // see visit.wayBack

	Scope siteScope
}

// Part returns a part by its ID, for a frame that positions its parts individually.
func (s layoutData) Part(id string) template.HTML {
	for _, p := range s.Parts {
		if p.ID == id {
			return p.HTML
		}
	}
	return ""
}

// serve serves a page as HTML, or its changes as a stream.
func (s *Site) serve(p *page) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		v := &visit{
			site:   s,
			http:   r,
			page:   p,
			viewer: s.opt.Viewer(r),
			status: s.opt.Source.Status(),
			memory: map[string]cachedResult{},
		}
		if v.onlyAtPrimary() {
			http.Redirect(w, r, pairPath, http.StatusSeeOther)
			return
		}

		if p.redirect != nil {
			if address := p.redirect(v); address != "" {
				http.Redirect(w, r, address, http.StatusSeeOther)
				return
			}
		}

		err := v.begin(r.Context())
		streams := v.streams()
		switch {
		case err == nil && p.parts != nil && streams:
			v.follow(w)
			return
		case err == nil && p.long != nil && streams:
			v.work(w)
			return
		case err == nil && p.long != nil:
			v.model, err = p.long(r.Context(), v, func(api.Progress) {})
		}

		var sh layoutData
		if err == nil {
			sh, err = v.show(r.Context())
		}

		if err != nil {
			s.serveError(w, v, err)
			return
		}

		s.write(w, r, p.tmpl, sh, http.StatusOK, p.fragment)
	})
}

// begin checks the viewer's role and opens the page.
func (v *visit) begin(ctx context.Context) error {
	if v.viewer.Role < v.page.role {
		return api.Advise(fmt.Errorf("%w: this needs the role %s, and yours is %s", api.ErrForbidden, v.page.role, v.viewer.Role),
			"ask an administrator of this system for the role")
	}
	if v.page.open == nil {
		return nil
	}
	ctx, cancel := v.limitDuringOutage(ctx)
	defer cancel()
	return v.explainOutage(v.page.open(ctx, v))
}

// show renders the parts and the frame around them.
func (v *visit) show(ctx context.Context) (layoutData, error) {
	sh := layoutData{
		Status: v.status,
		Viewer: v.viewer,
		Title:  v.title,
		Nav:    v.navigationEntry(),
		Model:  v.model,
		Scope:  v.scope(),
		Back:   v.wayBack(),
	}

	if v.page.parts == nil {
		return sh, nil
	}

	parts, err := v.render(ctx)
	sh.Parts, sh.Layout = parts, v.layout(parts)
	return sh, err
}

// render renders every part as it is now.
func (v *visit) render(ctx context.Context) ([]rendered, error) {
	ctx, cancel := v.limitDuringOutage(ctx)
	defer cancel()

	parts, err := v.page.parts(ctx, v)
	if err != nil {
		return nil, err
	}

	out := make([]rendered, 0, len(parts))
	for _, p := range parts {
		html, err := execute(v.page.tmpl, p.Template, p.Data)
		if err != nil {
			return nil, err
		}
		out = append(out, rendered{p.ID, html})
	}

	return out, nil
}

// write sends a page, or a fragment.
func (s *Site) write(w http.ResponseWriter, r *http.Request, t templates, sh layoutData, status int, fragment bool) {
	name := "layout"
	if fragment {
		name = "content"
	}

	html, err := execute(t, name, sh)
	if err != nil {
		s.opt.Fail(r, err)
		http.Error(w, "the page could not be rendered; see the log", http.StatusInternalServerError)
		return
	}

	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Cache-Control", "no-store")
	z := compress(w, r)
	z.WriteHeader(status)
	_, _ = z.Write([]byte(html)) // the client may have disconnected
	_ = z.Close()
}

// Missing serves the page for an unknown path.
func (s *Site) Missing(w http.ResponseWriter, r *http.Request) {
	v := &visit{site: s, http: r, page: new(page), viewer: s.opt.Viewer(r), status: s.opt.Source.Status()}
	s.serveError(w, v, fmt.Errorf("%w: there is no page %s", api.ErrNotFound, r.URL.Path))
}

// serveError serves an error page with advice.
func (s *Site) serveError(w http.ResponseWriter, v *visit, err error) {
	p := api.ProblemOf(err)
	if p.Status >= http.StatusInternalServerError && !errors.Is(err, api.ErrUnsupported) && !errors.Is(err, api.ErrUnavailable) {
		s.opt.Fail(v.http, err)
	}

	sh := layoutData{
		Status: v.status,
		Viewer: v.viewer,
		Title:  p.Title,
		Nav:    v.navigationEntry(),
		Model:  p,
		Scope:  v.scope(),
		Back:   v.wayBack(),
	}

	s.write(w, v.http, s.problem, sh, p.Status, v.page.fragment)
}
