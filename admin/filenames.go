package admin

import (
	"context"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
)

// explanationFor leaves out the files of a volume for viewers: their names are content.
func explanationFor(ctx context.Context, e api.Explanation) api.Explanation {
	if auth.From(ctx).Role.May(auth.Operator) || !slices.ContainsFunc(e.Parts, func(p api.ExplainPart) bool { return p.Path != "" }) {
		return e
	}
	e.Parts = slices.Clone(e.Parts)
	for i := range e.Parts {
		e.Parts[i].Path = ""
	}
	e.Notes = append(slices.Clone(e.Notes), "names of files are shown to operators and admins")
	return e
}
