package web

import (
	"bytes"
	"context"
	"fmt"
	"html/template"
	"net/http"
	"path"
	"sync"
)

// Site serves the pages of one process. Its only state is the history of recent rates.
type Site struct {
	System System // on an appliance, set it before the first request

	opt     Options
	assets  *assets
	history *history
	pages   []*page
	problem templates       // the error page
	ctx     context.Context // ends the streams and the sampler
	work    sync.WaitGroup
}

// Route is a path of the site, in the form of http.ServeMux; the handler finds its wildcards by
// PathValue.
type Route struct {
	Path    string
	Handler http.Handler
}

// New starts the sampler, which runs until ctx is done.
func New(ctx context.Context, opt Options) (*Site, error) {
	s := &Site{opt: opt, history: newHistory(), ctx: ctx}
	var err error
	if s.assets, err = allAssets(); err != nil {
		return nil, fmt.Errorf("web: %w", err)
	}

	s.pages = s.allPages()
	for _, p := range s.pages {
		p.tmpl = s.parseOnce(p.file)
	}

	s.problem = s.parseOnce("problem.html")
	s.work.Add(1)
	go func() {
		defer s.work.Done()
		s.history.run(ctx, opt.Source.Counters)
	}()

	return s, nil
}

// Wait returns when the sampler has ended.
func (s *Site) Wait() { s.work.Wait() }

// Routes lists the paths of the site. All are read by GET.
func (s *Site) Routes() []Route {
	routes := []Route{{Path: "/assets/{file...}", Handler: s.assets}, {Path: "/time", Handler: http.HandlerFunc(s.serveTime)}}
	handlers := map[string]http.Handler{}
	for _, p := range s.pages {
		handlers[p.path] = s.serve(p)
		routes = append(routes, Route{Path: p.path, Handler: handlers[p.path]})
	}
	return append(routes, Route{Path: "/{$}", Handler: s.firstPage(handlers["/machines"], handlers["/overview"])})
}

// templates returns the templates of a page: the layout, what pages share, and its own.
type templates func() (*template.Template, error)

// parseOnce parses a page's templates when they are first needed. Parsing all pages would be most
// of the work of a daemon's start, for which hosts wait during a takeover.
func (s *Site) parseOnce(file string) templates {
	return sync.OnceValues(func() (*template.Template, error) {
		names := []string{"templates/layout.html", "templates/parts.html", "templates/groupparts.html", "templates/machineparts.html",
			"templates/restoreparts.html", "templates/dayparts.html", "templates/journalparts.html", path.Join("templates", file)}
		onAppliance := s.opt.Source.Status().Appliance
		if onAppliance {
			names = append(names, "templates/applianceparts.html")
		}
		return template.New(file).Funcs(s.functions()).Funcs(applianceFunctions(onAppliance)).ParseFS(files, names...)
	})
}

// execute renders a template of a page.
func execute(parsed templates, name string, data any) (template.HTML, error) {
	t, err := parsed()
	if err != nil {
		return "", err
	}
	var b bytes.Buffer
	err = t.ExecuteTemplate(&b, name, data)
	return template.HTML(b.String()), err //nolint:gosec // escaped by the template
}
