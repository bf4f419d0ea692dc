package admin

import (
	"context"
	_ "embed"
	"errors"
	"net/http"
	"reflect"
	"strings"

	"github.com/labstack/echo/v4"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/login"
)

// All that touches the web framework is in this file.

const apiRoot = "/api/v1"

//go:embed openapi.json
var openapiDocument []byte

// handler binds the routes to the framework.
func (s *Server) handler() (http.Handler, error) {
	site, err := s.newSite()
	if err != nil {
		return nil, err
	}
	s.site = site
	e := echo.New()
	e.HideBanner, e.HidePort = true, true
	e.HTTPErrorHandler = s.fail
	for _, r := range s.routes() {
		e.Add(r.Method, apiRoot+echoPath(r.Path), s.adapt(r))
	}
	e.GET(apiRoot+"/events", s.plain(http.HandlerFunc(s.events)))
	e.GET(apiRoot+"/openapi.json", func(c echo.Context) error {
		return c.Blob(http.StatusOK, "application/json", openapiDocument)
	})
	e.GET("/healthz", s.plain(http.HandlerFunc(s.healthz)))
	e.GET("/metrics", s.plain(metricsOf(s.status.get)))
	pages, err := login.New(s.gate, s.sso, s.noteLogin)
	if err != nil {
		return nil, err
	}
	for _, p := range []string{"/login", "/login/*", "/setup", "/logout"} {
		e.Any(p, s.plain(pages.Handler()))
	}
	addPages(e, site)
	return s.guard(e), nil
}

// echoPath turns {name} into :name.
func echoPath(p string) string {
	return strings.NewReplacer("{", ":", "}", "").Replace(p)
}

func (s *Server) plain(h http.Handler) echo.HandlerFunc {
	return func(c echo.Context) error {
		h.ServeHTTP(c.Response(), c.Request())
		return nil
	}
}

// adapt turns a route into a framework handler: JSON, or a stream of progress when the caller asked for one.
func (s *Server) adapt(r route) echo.HandlerFunc {
	return func(c echo.Context) error {
		if who := auth.From(c.Request().Context()); !who.Role.May(r.need()) {
			return forbidden(who, r.need())
		}
		req := &request{http: c.Request(), path: c.Param, report: func(api.Progress) {}}
		if r.changes() {
			return s.change(c, r, req)
		}
		return s.answer(c, r, req)
	}
}

// answer serves a call and answers it in the form that was asked for.
func (s *Server) answer(c echo.Context, r route, req *request) error {
	if r.follow != nil && req.wantsStream() {
		return r.follow(c.Response(), c.Request(), req)
	}
	if r.Long && req.prefersAsync() {
		return s.async(c, r, req)
	}
	if r.Long && req.wantsStream() {
		return s.long(c, r, req)
	}
	if r.write != nil {
		return r.write(c.Response(), c.Request(), req)
	}
	v, err := s.call(c.Request().Context(), r, req)
	if err != nil {
		return err
	}
	req.result = v
	if state := s.states[r.Path]; state != nil && r.Method != http.MethodDelete {
		if req.after = settings(c.Request().Context(), state, req); req.after != nil {
			c.Response().Header().Set("ETag", etag(req.after))
		}
	}
	if r.Status == http.StatusNoContent {
		return c.NoContent(r.Status)
	}
	return c.JSON(r.Status, v)
}

// call serves r and makes its answer ready to encode.
func (s *Server) call(ctx context.Context, r route, req *request) (any, error) {
	v, err := r.serve(ctx, req)
	if err != nil || v == nil {
		return nil, err
	}
	if err := checkLists(reflect.ValueOf(v)); err != nil {
		return nil, err
	}
	return api.Filled(v), nil
}

// fail answers with problem details.
func (s *Server) fail(err error, c echo.Context) {
	var he *echo.HTTPError
	if errors.As(err, &he) {
		if he.Code == http.StatusNotFound && wantsPage(c.Request()) {
			s.site.Missing(c.Response(), c.Request())
			return
		}
		err = frameworkProblem(he)
	}
	p := api.ProblemOf(err)
	if p.Status >= http.StatusInternalServerError {
		s.log.Warn("call failed", "method", c.Request().Method, "path", c.Request().URL.Path, "error", err)
	}
	if !c.Response().Committed {
		writeProblem(c.Response(), p, err)
	}
}

// frameworkProblem translates what the framework itself refuses: unknown paths and methods.
func frameworkProblem(he *echo.HTTPError) *api.Problem {
	p := &api.Problem{Type: "about:blank", Title: http.StatusText(he.Code), Status: he.Code}
	if he.Code == http.StatusNotFound {
		p = api.ProblemOf(api.ErrNotFound)
		p.Detail, p.Action = "there is no such path", "see "+apiRoot+"/openapi.json"
	}
	return p
}
