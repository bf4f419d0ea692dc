package outcome

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Mark classifies an outcome. Its value is a class of the console's style sheet.
type Mark string

// The marks.
const (
	OK        Mark = "ok"
	Begun     Mark = "busy" // the work continues after the response
	Unchanged Mark = "idle"
	Warning   Mark = "warn" // a part has failed, or needs attention
	Failed    Mark = "bad"
)

// Outcome is what a form says after its call.
type Outcome struct {
	Mark Mark   `json:"mark"`
	Text string `json:"text"` // one or more lines
	Link Link   `json:"link,omitzero"`
}

// Link leads to a page of the console.
type Link struct {
	Text string `json:"text"`
	Path string `json:"path"`
}

// Of describes a call that has returned without an error. in and out have the types of the call.
// sameState says that its calls.State was the same before and after it. The result is zero for a
// call that no form makes.
func Of(call *calls.Spec, in, out any, sameState bool) Outcome {
	d, known := describers[call.ID]
	switch {
	case !known:
		return Outcome{}
	case sameState && d.stateIsComplete:
		return Outcome{Mark: Unchanged, Text: "Nothing was changed, because that is the present setting."}
	}
	return d.describe(in, out)
}

// OfJob describes the result of a job. It returns the zero Outcome unless the job is done and has
// its result.
func OfJob(job api.Job) Outcome {
	d := describers[job.Kind]
	if d.decode == nil || job.State != api.JobDone {
		return Outcome{}
	}

	out, err := d.decode(job.Result)
	if err != nil {
		return Outcome{}
	}
	return d.describe(nil, out)
}

// describer has the words for one call.
type describer struct {
	id       string
	describe func(in, out any) Outcome
	decode   func(result json.RawMessage) (any, error) // only for a long call

	// stateIsComplete says that the call's State shows every change that the call can make.
	stateIsComplete bool
}

// describers has the describers by the IDs of their calls.
var describers = func() map[string]describer {
	all := map[string]describer{}
	for _, d := range slices.Concat(storage(), points(), recovery(), administration(), appliance()) {
		all[d.id] = d
	}
	return all
}()

//go:noinline
func call[In, Out any](c calls.Call[In, Out], describe func(In, Out) Outcome) describer {
	return describer{id: c.ID, describe: func(in, out any) Outcome {
		result, _ := out.(Out) // it is nil for calls.None
		return describe(in.(In), result)
	}}
}

// setting is call for a call whose State shows every change that it can make.
func setting[In, Out any](c calls.Call[In, Out], describe func(In, Out) Outcome) describer {
	d := call(c, describe)
	d.stateIsComplete = true
	return d
}

//go:noinline
func job[In, Out any](c calls.Call[In, Out], describe func(Out) Outcome) describer {
	return describer{
		id:       c.ID,
		describe: func(_, out any) Outcome { return describe(out.(Out)) },
		decode: func(result json.RawMessage) (any, error) {
			var out Out
			err := json.Unmarshal(result, &out)
			return out, err
		},
	}
}

func say(mark Mark, format string, args ...any) Outcome {
	return Outcome{Mark: mark, Text: fmt.Sprintf(format, args...)}
}

// and adds a sentence.
func (o Outcome) and(format string, args ...any) Outcome {
	o.Text += " " + fmt.Sprintf(format, args...)
	return o
}

// but adds a line for each problem that is not empty. The outcome is then no longer a success.
func (o Outcome) but(problems ...string) Outcome {
	for _, problem := range problems {
		if problem == "" {
			continue
		}

		o.Text += "\n– " + problem
		if o.Mark != Failed {
			o.Mark = Warning
		}
	}
	return o
}

func (o Outcome) link(text, path string) Outcome {
	o.Link = Link{text, path}
	return o
}

// pagePath joins and escapes the segments of a page's path.
func pagePath(segments ...string) string {
	var path strings.Builder
	for _, segment := range segments {
		path.WriteString("/" + url.PathEscape(segment))
	}
	return path.String()
}

func size(bytes int64) string { return humanize.IBytes(uint64(max(bytes, 0))) }
