package web

import (
	"net/http"

	"github.com/weirstor/weir/admin/api"
)

// work runs a slow operation and streams "progress" events, followed by one "content" event with
// HTML or one "problem" event.
func (v *visit) work(w http.ResponseWriter) {
	out := openStream(w, v.http)
	defer out.close()

	type outcome struct {
		model any
		err   error
	}

	reports, done := make(chan api.Progress, 1), make(chan outcome, 1)
	go func() {
		var o outcome
		o.model, o.err = v.page.long(v.http.Context(), v, func(p api.Progress) {
			select { // the latest report is enough
			case reports <- p:
			default:
			}
		})
		done <- o
	}()

	for {
		select {
		case p := <-reports:
			_ = out.send("progress", p) // a disconnected client cancels the work through the context
		case o := <-done:
			v.finish(out, o.model, o.err)
			return
		}
	}
}

// finish sends the result or the error.
func (v *visit) finish(out *stream, model any, err error) {
	if err != nil {
		_ = out.send("problem", api.ProblemOf(err))
		return
	}
	html, err := execute(v.page.tmpl, "content", layoutData{Status: v.status, Viewer: v.viewer, Model: model, Scope: v.scope()})
	if err != nil {
		v.site.opt.Fail(v.http, err)
		_ = out.send("problem", api.ProblemOf(err))
		return
	}
	_ = out.send("content", string(html))
}
