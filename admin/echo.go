package admin

import (
	"log/slog"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/labstack/echo/v5"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/metrics"
	"github.com/weirstor/weir/admin/web"
)

// This is the only file that uses the web framework.

// handler binds the routes to the framework.
func (s *Server) handler(logins http.Handler) http.Handler {
	e := echo.NewWithConfig(echo.Config{
		Logger:           slog.New(slog.DiscardHandler), // the default writes to standard output
		HTTPErrorHandler: s.fail,
	})

	for _, r := range s.dispatcher.routes {
		e.Add(r.Method, calls.Root+echoPath(r.Path), adapt(s.dispatcher, r))
	}

	e.GET(calls.Root+"/openapi.json", func(c *echo.Context) error {
		document, err := describeAPI(c.QueryParam("results"))
		if err != nil {
			return err
		}
		return c.Blob(http.StatusOK, "application/json", document)
	})

	e.GET("/healthz", echo.WrapHandler(http.HandlerFunc(s.guard.healthz)))
	e.GET("/metrics", echo.WrapHandler(metrics.Handler(s.status.get)))
	for _, p := range []string{"/login", "/login/*", "/setup", "/logout"} {
		e.Any(p, echo.WrapHandler(logins))
	}

	addPages(e, s.site)
	return s.guard.before(e)
}

// echoPath turns {name} into :name.
func echoPath(p string) string {
	return strings.NewReplacer("{", ":", "}", "").Replace(p)
}

// adapt turns a route into a framework handler.
func adapt(d *dispatcher, r *route) echo.HandlerFunc {
	return func(c *echo.Context) error {
		req := &request{
			http: c.Request(),
			Request: calls.Request{
				Path:   map[string]string{},
				Query:  c.QueryParams(),
				Header: c.Request().Header,
			},
		}

		for _, name := range r.PathParams() {
			req.Path[name] = unescaped(c.Param(name))
		}

		return d.serve(c.Response(), r, req)
	}
}

func unescaped(s string) string {
	if u, err := url.PathUnescape(s); err == nil {
		return u
	}
	return s
}

var wildcard = regexp.MustCompile(`\{([a-z]+)(\.\.\.)?\}`)

// addPages binds the pages to the framework.
func addPages(e *echo.Echo, site *web.Site) {
	for _, r := range site.Routes() {
		var names []string
		path := wildcard.ReplaceAllStringFunc(strings.TrimSuffix(r.Path, "{$}"), func(w string) string {
			m := wildcard.FindStringSubmatch(w)
			names = append(names, m[1])
			if m[2] != "" {
				return "*"
			}
			return ":" + m[1]
		})
		e.GET(path, servePage(r.Handler, names))
	}
}

// servePage gives a page its path parameters, unescaped.
func servePage(h http.Handler, names []string) echo.HandlerFunc {
	return func(c *echo.Context) error {
		r := c.Request()
		for i, name := range names {
			r.SetPathValue(name, unescaped(c.PathValues()[i].Value))
		}
		h.ServeHTTP(c.Response(), r)
		return nil
	}
}

// fail responds with problem details.
func (s *Server) fail(c *echo.Context, err error) {
	if status := echo.StatusCode(err); status != 0 {
		if status == http.StatusNotFound && wantsPage(c.Request()) {
			s.site.Missing(c.Response(), c.Request())
			return
		}
		err = frameworkProblem(status)
	}

	p := s.dispatcher.problemFor(c.Request(), err)
	if p.Status >= http.StatusInternalServerError {
		s.log.Warn("call failed", "method", c.Request().Method, "path", c.Request().URL.Path, "err", err)
	}
	if response, _ := echo.UnwrapResponse(c.Response()); response == nil || !response.Committed {
		writeProblem(c.Response(), p, err)
	}
}

// frameworkProblem translates what the framework itself refuses: unknown paths and methods.
func frameworkProblem(status int) *api.Problem {
	p := &api.Problem{Type: "about:blank", Title: http.StatusText(status), Status: status}
	if status == http.StatusNotFound {
		p = api.ProblemOf(api.ErrNotFound)
		p.Detail, p.Action = "there is no such path", "see "+calls.Root+"/openapi.json"
	}
	return p
}
